package pxe_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"roost/pxe"
	"roost/pxe/client6"
	"roost/test/scenario"
)

const site6 = "http://[fd00:77::1]:8069/v1/site"

// own6 serves two addresses.
func own6() []pxe.Interface {
	return []pxe.Interface{{Name: "eth0", Mode: pxe.Own, Network: pxe.Network{
		First: netip.MustParseAddr("fd00:77::1000"), Last: netip.MustParseAddr("fd00:77::1001"),
	}}}
}

// acquire6 configures eth0 as the initrd does, and prints its address.
func acquire6() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	l, err := client6.Acquire(ctx, link.Attrs())
	if err != nil {
		return err
	}
	fmt.Print(l.Address)
	return l.Configure(link)
}

func (w *wire) ip(side, arguments string) string {
	w.t.Helper()
	return run(w.t, append([]string{"ip", "-n", w.name + "-" + side}, strings.Fields(arguments)...)...)
}

// only6 gives a side an IPv6 address, and removes those of IPv4.
func (w *wire) only6(side, address string) {
	w.t.Helper()
	w.ip(side, "-4 address flush dev eth0")
	w.ip(side, "address add "+address+"/64 dev eth0 nodad")
}

// boot6 returns the client's lease, with which it has reached the HTTP server.
func (w *wire) boot6() string {
	w.t.Helper()
	address, err := w.askFor(errand{Acquire6: true})
	if err != nil {
		w.t.Fatalf("%v\n%s", err, address)
	}
	if got := w.get("client", site6); got != "200" {
		w.t.Errorf("HTTP from %s: %s", address, got)
	}
	return address
}

func TestIPv6Network(t *testing.T) {
	t.Parallel()
	w := newHub(t)
	w.only6("server", "fd00:77::1")
	w.only6("other", "fd00:77::3")
	w.ip("client", "link set eth0 address 52:54:00:00:00:42")   // its link-local address remains
	w.ip("client", "address add fd00:77::2/128 dev eth0 nodad") // a better source than the lease, as from SLAAC
	e := errand{Interfaces: own6(), Leases: t.TempDir()}
	p := w.serve(e)
	address := w.boot6()
	if c := p.event(t, pxe.HTTPDone, time.Minute).Client; c.MAC.String() != "52:54:00:00:00:42" {
		t.Errorf("the client is %+v", c)
	}
	if got := w.get("other", site6); got != "403" {
		t.Errorf("HTTP without a lease: %s", got)
	}
	if got := w.ip("client", "-6 route"); !strings.Contains(got, "fd00:77::/64") || strings.Contains(got, "default") {
		t.Errorf("want an on-link prefix and no default route:\n%s", got)
	}
	if got := w.ip("client", "-6 address show dynamic"); got != "" {
		t.Errorf("want no SLAAC:\n%s", got)
	}

	p.stop()
	p = w.serve(e)
	if got := w.get("client", site6); got != "200" {
		t.Errorf("HTTP after a restart of the server: %s", got)
	}

	p.stop()
	w.ip("client", "-6 address flush dev eth0 scope global")
	w.only6("other", address)
	p = w.serve(errand{Interfaces: own6()})
	if got := w.boot6(); got == address {
		t.Errorf("leased %s, which another machine uses", got)
	}
	p.event(t, pxe.Declined, time.Minute)
}

// TestBridgeIsCreatedAgain serves a link by name whose port has the same MAC address.
func TestBridgeIsCreatedAgain(t *testing.T) {
	t.Parallel()
	for family, interfaces := range map[string][]pxe.Interface{"IPv4": own(nil), "IPv6": own6()} {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			w := newWire(t)
			w.ip("server", "address flush dev eth0")
			interfaces[0].Name = "br0"
			for round := range 2 {
				w.ip("server", "link add br0 up type bridge")
				w.ip("server", "link set eth0 master br0")
				w.ip("server", "address add 10.77.0.1/16 dev br0")
				w.ip("server", "address add fd00:77::1/64 dev br0") // tentative at first
				if round == 0 {
					w.serve(errand{Interfaces: interfaces})
				}
				if family == "IPv6" {
					w.boot6()
				} else if out, err := w.askFor(errand{Ask: pxeClass, AskWait: time.Second, AskOn: true}); err != nil ||
					!strings.Contains(out, "ACK from 10.77.0.1") {
					t.Fatalf("no answer: %v\n%s", err, out)
				}
				w.ip("server", "link del br0")
			}
		})
	}
}

func TestForeignServerIsReportedIPv6(t *testing.T) {
	t.Parallel()
	w := newHub(t)
	w.only6("server", "fd00:77::1")
	w.ip("other", "address add fd00:77::3/64 dev eth0 nodad")
	w.dnsmasq("other", "--no-ping", "--dhcp-range=fd00:77::2000,fd00:77::20ff")
	p := w.serve(errand{Interfaces: own6()})
	if got := w.boot6(); !strings.HasPrefix(got, "fd00:77::100") {
		t.Errorf("the initrd has %s", got)
	}
	if f := p.event(t, pxe.ForeignDHCP, time.Minute).Foreign; !strings.HasPrefix(f.Offered.String(), "fd00:77::20") {
		t.Errorf("reported %+v", f)
	}
}

// TestFirmwareIPv6 boots OVMF on a network without IPv4 and without a router.
func TestFirmwareIPv6(t *testing.T) {
	scenario.Require(t, "firmware/loaders")
	image := makeUKI(t, random(1, 1<<20))
	for pxe6, done := range map[string]pxe.EventKind{"y": pxe.TFTPDone, "n": pxe.HTTPDone} {
		t.Run(string(done), func(t *testing.T) {
			t.Parallel()
			w := newHub(t)
			w.only6("server", "fd00:77::1")
			p := w.serve(errand{Interfaces: own6(), UKI: image})
			machine := w.power(true, false, false, "-fw_cfg", pxe6Support+pxe6)
			e := p.event(t, done, 4*time.Minute)
			machine.shows(t, stubSpeaks, time.Minute)
			t.Logf("%s loaded %d bytes in %v, %v after SOLICIT", e.Client.MAC, e.Bytes, e.Took, e.Time.Sub(e.Boot))
		})
	}
}
