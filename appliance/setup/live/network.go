package live

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/linux/egress"
	"roost/appliance/linux/vip"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// dhcpWait is the time for links, leases and a running controller before the machine takes the static address.
const dhcpWait = 10 * time.Second

// network configures a waiting machine. It uses DHCP on all NICs, and adds the first controller's address for as long
// as no other machine has that.
type network struct {
	settings  *setup.Settings
	inventory func() (*api.Inventory, error)
	configure func(context.Context, *spec.Config) error

	mu      sync.Mutex // held while the configuration changes, and during an installation
	current atomic.Pointer[spec.Config]
	problem atomic.Pointer[error]
}

// dynamic returns the configuration with DHCP on all NICs.
func (n *network) dynamic() *spec.Config {
	c := n.settings.Config
	c.Interfaces = nil
	c.Network = nil
	c.SubnetAddresses = nil
	return &c
}

func (n *network) reset(ctx context.Context) { n.apply(ctx, n.dynamic()) }

func (n *network) apply(ctx context.Context, c *spec.Config) {
	if reflect.DeepEqual(n.current.Swap(c), c) {
		return
	}
	if err := n.configure(ctx, c); err != nil {
		n.problem.Store(&err)
	}
}

// route returns the way to the hub, with the proxy of the present configuration.
func (n *network) route() link.Route {
	policy := &egress.Policy{Config: func() (*spec.Config, error) { return n.current.Load(), nil }}
	return link.Route{Proxy: func(r *http.Request) (*url.URL, error) { return policy.ProxyOr(http.ProxyURL(nil))(r) }}
}

// run holds the static address until ctx ends or another machine has it. It does not take it again after that, because
// that machine may be a controller that restarts.
func (n *network) run(ctx context.Context, needed func() bool) {
	address := n.settings.Address
	certain := false
	for wait := dhcpWait; address.IsValid() && sleep.For(ctx, wait); wait = time.Second {
		var next *spec.Config
		if uplinks := n.uplinks(); !certain && needed() && len(uplinks) > 0 {
			next, certain = n.withAddress(ctx, uplinks)
		}
		err := n.checkFree(ctx, address)
		if err != nil {
			next = n.dynamic()
			n.problem.Store(&err)
		}
		n.mu.Lock()
		if next != nil && ctx.Err() == nil {
			n.apply(ctx, next)
		}
		n.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// withAddress returns a configuration with the static address. Its NIC is certain if that has a lease in the subnet, or
// reaches the gateway. The medium's bonds and VLANs replace DHCP, so they are used only without such a lease.
func (n *network) withAddress(ctx context.Context, uplinks []setup.Uplink) (_ *spec.Config, certain bool) {
	s := n.settings
	c := n.dynamic()
	leased := false
	for i, u := range uplinks { // ignore the previous choice
		uplinks[i].Addresses = slices.DeleteFunc(u.Addresses, func(a string) bool { return a == s.Address.String() })
		leased = leased || u.Gateway != "" && u.Gateway != s.Gateway.String()
	}
	main := setup.UplinkFor(uplinks, s.Address.Addr())
	static := spec.Interface{MAC: main.MAC, DHCP: true, Addresses: []string{s.Address.String()}}
	certain = main.Reaches(s.Address.Addr())
	switch {
	case !certain && s.Config.Network != nil:
		return &s.Config, true
	case !certain && s.Gateway.IsValid():
		name, _ := owner(ctx, netip.PrefixFrom(s.Gateway, s.Address.Bits()))
		if i := slices.IndexFunc(uplinks, func(u setup.Uplink) bool { return u.Name == name }); i >= 0 {
			static.MAC = uplinks[i].MAC
			certain = true
		}
		if certain || !leased { // a wrong gateway must not hide that of a lease
			static.Gateway = s.Gateway.String()
		}
	}
	c.Interfaces = []spec.Interface{static}
	for _, nic := range n.nics() {
		if nic.MAC != static.MAC {
			c.Interfaces = append(c.Interfaces, spec.Interface{MAC: nic.MAC, DHCP: true})
		}
	}
	return c, certain
}

// checkFree returns an error if another machine has an address.
func (n *network) checkFree(ctx context.Context, address netip.Prefix) error {
	if _, mac := owner(ctx, address); mac != nil {
		return fmt.Errorf("cannot use address %s: the machine with the MAC address %s has it", address.Addr(), mac)
	}
	return nil
}

// owner probes an address on all links at once. It returns a link on which a machine answers, and that machine.
func owner(ctx context.Context, address netip.Prefix) (string, net.HardwareAddr) {
	links, _ := net.Interfaces()
	owners := make([]net.HardwareAddr, len(links))
	var probes sync.WaitGroup
	for i, l := range links {
		if l.Flags&net.FlagRunning != 0 {
			probes.Go(func() { owners[i] = vip.OwnerOn(ctx, l.Name, address) })
		}
	}
	probes.Wait()
	for i, mac := range owners {
		if mac != nil {
			return links[i].Name, mac
		}
	}
	return "", nil
}

func (n *network) nics() []api.NIC {
	inventory, err := n.inventory()
	if err != nil {
		return nil
	}
	return inventory.NICs
}

// uplinks returns the NICs with a link, and the bonds, VLANs and bridges with an address.
func (n *network) uplinks() (out []setup.Uplink) {
	links, _ := netlink.LinkList() // callers poll
	nics := n.nics()
	usb := map[string]bool{}
	for _, l := range links {
		u := setup.Uplink{Name: l.Attrs().Name}
		if i := slices.IndexFunc(nics, func(nic api.NIC) bool { return nic.Name == u.Name }); i >= 0 {
			u.MAC = nics[i].MAC
			usb[u.Name] = enroll.OnUSB(nics[i])
		}
		for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
			if len(u.Addresses) == 0 {
				u.Gateway = gatewayOf(l, family)
			}
			addresses, _ := netlink.AddrList(l, family)
			for _, a := range addresses {
				if a.IP.IsGlobalUnicast() {
					u.Addresses = append(u.Addresses, a.IPNet.String())
				}
			}
		}
		if l.Attrs().Flags&net.FlagRunning != 0 && (u.MAC != "" || len(u.Addresses) > 0) {
			out = append(out, u)
		}
	}
	rank := func(u setup.Uplink) int {
		if usb[u.Name] && (u.Gateway == "" || u.Gateway == n.settings.Gateway.String()) {
			return -1 // probably the link to the BMC, which has a DHCP server of its own
		}
		return min(len(u.Gateway), 1) + min(len(u.Addresses), 1)
	}
	slices.SortStableFunc(out, func(a, b setup.Uplink) int { return rank(b) - rank(a) })
	return out
}

func gatewayOf(l netlink.Link, family int) string {
	routes, _ := netlink.RouteList(l, family)
	for _, r := range routes {
		if r.Gw != nil && (r.Dst == nil || r.Dst.IP.IsUnspecified()) {
			return r.Gw.String()
		}
	}
	return ""
}

// nameServers returns the servers that systemd-resolved uses, except link-local ones.
func nameServers(root string) (out []string) {
	text, _ := os.ReadFile(filepath.Join(root, "run/systemd/resolve/resolv.conf"))
	for line := range strings.Lines(string(text)) {
		server, err := netip.ParseAddr(strings.TrimSpace(strings.TrimPrefix(line, "nameserver ")))
		if err == nil && server.IsGlobalUnicast() && !slices.Contains(out, server.String()) {
			out = append(out, server.String())
		}
	}
	return out
}
