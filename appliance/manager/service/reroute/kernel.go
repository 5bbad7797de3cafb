package reroute

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

const (
	storePort = 7444

	table    = 7443 // number of the routing table, and priority of its rules
	loopback = 1    // interface index

	// standInLifetime is in seconds. It outlasts a restart of the daemon, and marks the address as this package's.
	standInLifetime = 600
)

// install makes routes, which maps the main addresses of peers to next hops, the only ones in the table. It must be
// repeated while there are any: systemd-networkd removes foreign rules and routes when it configures a link.
func install(main netip.Addr, routes map[netip.Addr]netip.Addr) error {
	if len(routes) == 0 {
		main = netip.Addr{}
	}
	have, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Table: table}, netlink.RT_FILTER_TABLE)
	errs := []error{err}
	for _, r := range have {
		if to, _ := netip.AddrFromSlice(r.Dst.IP); !routes[to.Unmap()].IsValid() {
			errs = append(errs, netlink.RouteDel(&netlink.Route{Table: table, Dst: r.Dst}))
		}
	}
	errs = append(errs, keepAddress(main), setRules(main))
	for to, via := range routes {
		errs = append(errs, netlink.RouteReplace(&netlink.Route{
			Table: table, Dst: netlink.NewIPNet(to.AsSlice()), Gw: via.AsSlice(), Src: main.AsSlice(),
		}))
	}
	return errors.Join(errs...)
}

// setRules selects the table for both directions of the ports' connections. The zero address removes the rules.
func setRules(main netip.Addr) (err error) {
	ports := netlink.NewRulePortRange(api.Port, storePort)
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		requests := netlink.NewRule()
		responses := netlink.NewRule()
		requests.Dport = ports
		responses.Sport = ports
		for _, r := range []*netlink.Rule{requests, responses} {
			r.Family = family
			r.Table = table
			r.Priority = table
			r.IPProto = unix.IPPROTO_TCP
			if !main.IsValid() || family != nl.GetIPFamily(main.AsSlice()) {
				_ = netlink.RuleDel(r) // it is usually absent, and has no effect without routes
			} else if failed := netlink.RuleAdd(r); !errors.Is(failed, unix.EEXIST) {
				err = errors.Join(err, failed)
			}
		}
	}
	return err
}

// keepAddress puts main on the loopback interface while no other has it, because systemd-networkd removes the
// addresses of a link without carrier. The zero address removes that stand-in.
func keepAddress(main netip.Addr) error {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	needed := main.IsValid()
	for _, a := range list {
		if a.LinkIndex != loopback && a.IP.Equal(main.AsSlice()) && a.Flags&unix.IFA_F_TENTATIVE == 0 {
			needed = false
		}
	}
	for _, a := range list {
		switch {
		case a.LinkIndex != loopback || a.Flags&unix.IFA_F_PERMANENT != 0:
		case !needed || !a.IP.Equal(main.AsSlice()):
			err = errors.Join(err, netlink.AddrDel(nil, &netlink.Addr{LinkIndex: loopback, IPNet: a.IPNet}))
		case a.ValidLft > standInLifetime/2:
			needed = false
		}
	}
	if !needed {
		return err
	}
	return errors.Join(err, netlink.AddrReplace(nil, &netlink.Addr{
		LinkIndex: loopback, IPNet: netlink.NewIPNet(main.AsSlice()), Scope: unix.RT_SCOPE_HOST,
		Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, ValidLft: standInLifetime, PreferedLft: standInLifetime,
	}))
}
