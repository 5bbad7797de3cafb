package linux

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

func TestSetPodRoutes(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root, for a network namespace")
	}
	runtime.LockOSThread() // for good: the thread ends with this test
	ns, err := netns.New()
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	link := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0", Flags: net.FlagUp}, PeerName: "switch"}
	check(netlink.LinkAdd(link))
	own, err := netlink.ParseAddr("10.77.0.2/24")
	check(err)
	check(netlink.AddrAdd(link, own))
	_, foreign, err := net.ParseCIDR("10.244.9.0/24")
	check(err)
	check(netlink.RouteAdd(&netlink.Route{Dst: foreign, Gw: net.IPv4(10, 77, 0, 1)}))

	for _, step := range []struct {
		name    string
		via     map[int]string // by the third byte of the network
		want    []string
		trouble string
	}{
		{"added", map[int]string{1: "10.77.0.3", 2: "10.77.0.4"}, []string{"1 10.77.0.3", "2 10.77.0.4"}, ""},
		{"moved and removed", map[int]string{1: "10.77.0.5"}, []string{"1 10.77.0.5"}, ""},
		{"somebody else's stays", map[int]string{9: "10.77.0.6"}, []string{"9 10.77.0.6"}, ""},
		{
			"one is behind a router", map[int]string{1: "10.88.0.3", 2: "10.77.0.4"}, []string{"2 10.77.0.4"},
			"10.88.0.3 is not in a network of this host",
		},
		{"none", nil, nil, ""},
	} {
		via := map[netip.Prefix]netip.Addr{}
		for n, gateway := range step.via {
			via[netip.MustParsePrefix(fmt.Sprintf("10.244.%d.0/24", n))] = netip.MustParseAddr(gateway)
		}
		err := Machine{}.SetPodRoutes(via)
		if (err != nil) != (step.trouble != "") || err != nil && !strings.Contains(err.Error(), step.trouble) {
			t.Errorf("%s: got error %v, want %q", step.name, err, step.trouble)
		}
		routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
		check(err)
		var got []string
		for _, r := range routes {
			if r.Priority > 0 && r.Protocol != unix.RTPROT_KERNEL {
				t.Errorf("%s: networkd would remove %v", step.name, r)
			}
			if r.Gw != nil {
				got = append(got, fmt.Sprint(r.Dst.IP.To4()[2], " ", r.Gw))
			}
		}
		slices.Sort(got)
		if want := slices.Sorted(slices.Values(append(step.want, "9 10.77.0.1"))); !slices.Equal(got, want) {
			t.Errorf("%s: got routes %q, want %q", step.name, got, want)
		}
	}
}
