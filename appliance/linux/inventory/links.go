package inventory

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Limits that keep a report small on a host with many tunnels or routes.
const (
	maxLinks  = 256
	maxRoutes = 256 // routes of one link
)

// Links returns the state of the running kernel's virtual links, and of the given NICs.
func Links(nics []api.NIC) (list []api.Link, err error) {
	links, linksErr := netlink.LinkList()
	addresses, addressesErr := netlink.AddrList(nil, netlink.FAMILY_ALL)
	routes, routesErr := netlink.RouteList(nil, netlink.FAMILY_ALL)
	if err := errors.Join(linksErr, addressesErr, routesErr); err != nil {
		return nil, fmt.Errorf("cannot read the state of links: %w", err)
	}
	links = slices.DeleteFunc(links, func(l netlink.Link) bool { // no configuration lists the ports of VMs
		return strings.HasPrefix(l.Attrs().Name, spec.GuestPortPrefix)
	})
	virtual := []string{spec.KindBond, spec.KindVLAN, spec.KindBridge, spec.KindDummy}
	for _, link := range links {
		a := link.Attrs()
		nic := slices.IndexFunc(nics, func(nic api.NIC) bool { return nic.Name == a.Name })
		pair := link.Type() == spec.KindVeth && a.NetNsID < 0 // the other end of a pod's is in another namespace
		if nic < 0 && !pair && !slices.Contains(virtual, link.Type()) || len(list) == maxLinks {
			continue
		}
		l := describeLink(link, links)
		if nic >= 0 {
			l.Kind = spec.KindEthernet
			l.Neighbor = nics[nic].Neighbour
		}
		l.Addresses = addressesOf(a.Index, addresses)
		l.Routes = routesOf(a.Index, routes)
		list = append(list, l)
	}
	return list, nil
}

func describeLink(link netlink.Link, all []netlink.Link) api.Link {
	a := link.Attrs()
	l := api.Link{Name: a.Name, Kind: link.Type(), MTU: a.MTU, MAC: a.HardwareAddr.String(), State: api.LinkUp}
	switch link := link.(type) {
	case *netlink.Bond:
		l.Mode = link.Mode.String()
	case *netlink.Vlan:
		l.VLAN = link.VlanId
	}
	for _, other := range all {
		o := other.Attrs()
		if o.MasterIndex == a.Index || l.VLAN != 0 && o.Index == a.ParentIndex {
			l.Lower = append(l.Lower, o.Name)
		}
		bond, isBond := other.(*netlink.Bond)
		if member, isMember := a.Slave.(*netlink.BondSlave); isBond && isMember && o.Index == a.MasterIndex {
			l.State = memberState(bond.Mode, member)
		}
	}
	slices.Sort(l.Lower)
	if a.RawFlags&unix.IFF_LOWER_UP == 0 {
		l.State = api.LinkDown
	} else {
		l.Speed = int(max(reader{root: "/"}.number("sys/class/net/"+a.Name+"/speed"), 0))
	}
	return l
}

// memberState returns the state of a bond's member that has a carrier. Without an LACP partner, the kernel still uses
// one member, with default values for the partner.
func memberState(mode netlink.BondMode, member *netlink.BondSlave) string {
	const distributing, defaulted = 0x20, 0x40 // IEEE 802.1AX, section 6.4.2.3
	switch {
	case mode == netlink.BOND_MODE_802_3AD && member.AdActorOperPortState&(distributing|defaulted) != distributing:
		return api.LinkUnaggregated
	case member.State == netlink.BondStateBackup:
		return api.LinkStandby
	}
	return api.LinkUp
}

// addressesOf omits the automatic link-local address of IPv6, and the site addresses, which are deprecated.
func addressesOf(link int, addresses []netlink.Addr) (list []string) {
	for _, a := range addresses {
		if a.LinkIndex == link && a.Flags&unix.IFA_F_DEPRECATED == 0 && (a.IP.To4() != nil || a.IP.IsGlobalUnicast()) {
			list = append(list, a.IPNet.String())
		}
	}
	return list
}

// routesOf returns the routes that systemd-networkd has added to a link.
func routesOf(link int, routes []netlink.Route) (list []string) {
	protocols := []netlink.RouteProtocol{unix.RTPROT_STATIC, unix.RTPROT_DHCP, unix.RTPROT_RA}
	for _, r := range routes {
		if r.LinkIndex == link && r.Dst != nil && slices.Contains(protocols, r.Protocol) && len(list) < maxRoutes {
			list = append(list, spec.Route{To: r.Dst.String(), Via: r.Gw.String(), Metric: uint32(r.Priority)}.String())
		}
	}
	return list
}
