package linux

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The routes of [Machine.SetPodRoutes] have the protocol kernel, because systemd-networkd removes all other foreign
// routes when it reconfigures a link. Their metric and gateway distinguish them from the kernel's own.
const (
	podRoutes = unix.RTPROT_KERNEL
	podMetric = 82
)

// SetPodRoutes routes each IPv4 network through its gateway, and removes the routes of earlier calls that are not in
// via. Routes from other sources are left alone, even for the same network. A failing route does not prevent the
// others.
func (m Machine) SetPodRoutes(via map[netip.Prefix]netip.Addr) error {
	have, err := netlink.RouteListFiltered(
		netlink.FAMILY_V4, &netlink.Route{Protocol: podRoutes}, netlink.RT_FILTER_PROTOCOL,
	)
	// routes changed during the dump; the next call catches up
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("cannot list routes: %w", err)
	}
	var failures []error
	missing := maps.Clone(via)
	for _, route := range have {
		if route.Priority != podMetric || route.Gw == nil {
			continue
		}
		network, _ := netip.ParsePrefix(route.Dst.String()) // the zero prefix is not wanted
		if gateway, wanted := via[network]; wanted && route.Gw.Equal(gateway.AsSlice()) {
			delete(missing, network)
			continue
		}
		old := &netlink.Route{Dst: route.Dst, Gw: route.Gw, Protocol: podRoutes, Priority: podMetric}
		if err := netlink.RouteDel(old); err != nil && !errors.Is(err, unix.ESRCH) {
			failures = append(failures, fmt.Errorf("cannot remove the route to %s: %w", network, err))
		}
	}
	for _, network := range slices.SortedFunc(maps.Keys(missing), netip.Prefix.Compare) {
		failures = append(failures, addPodRoute(network, missing[network]))
	}
	return errors.Join(failures...)
}

func addPodRoute(network netip.Prefix, gateway netip.Addr) error {
	to := &net.IPNet{IP: network.Addr().AsSlice(), Mask: net.CIDRMask(network.Bits(), 32)}
	err := netlink.RouteAdd(&netlink.Route{Dst: to, Gw: gateway.AsSlice(), Protocol: podRoutes, Priority: podMetric})
	switch {
	case err == nil, errors.Is(err, unix.EEXIST):
		return nil
	case errors.Is(err, unix.ENETUNREACH):
		return fmt.Errorf("cannot route %s: %s is not in a network of this host", network, gateway)
	}
	return fmt.Errorf("cannot route %s through %s: %w", network, gateway, err)
}
