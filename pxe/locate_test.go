package pxe_test

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/pxe"
	"roost/pxe/locate"
)

// printSite locates the site while the ports of DHCP clients are in use, as by systemd-networkd.
func printSite() error {
	for _, port := range []string{":68", ":546"} {
		conn, err := net.ListenPacket("udp", port)
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	found, err := locate.Site(context.Background())
	fmt.Print(found)
	return err
}

func TestLocate(t *testing.T) {
	t.Parallel()
	for name, interfaces := range map[string][]pxe.Interface{
		"own": own(nil), "proxy": {{Name: "eth0", Mode: pxe.Proxy}}, "IPv6": own6(), "none": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newHub(t)
			want := "<nil>"
			w.ip("client", "link set eth0 address 52:54:00:00:00:42")
			if name == "IPv6" {
				w.only6("server", "fd00:77::1")
			} else if name != "own" {
				w.dnsmasq("other", "--no-ping")
			}
			if interfaces != nil {
				w.serve(errand{Interfaces: interfaces, Site: pxe.Site{Name: "a", Controller: "b", CAFingerprint: "c"}})
				want = "&{a b c 52:54:00:00:00:42}"
			}
			if name == "IPv6" {
				w.boot6()
			} else {
				out, err := w.askFor(errand{Ask: "networkd", AskWait: time.Second, AskOn: true})
				ack := regexp.MustCompile(`ACK .* address (\S+)`).FindStringSubmatch(out)
				if ack == nil {
					t.Fatal(out, err)
				}
				w.ip("client", "address add "+ack[1]+"/16 dev eth0")
			}
			if got, err := w.askFor(errand{Locate: true}); err != nil || !strings.HasPrefix(got, want) {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		})
	}
}
