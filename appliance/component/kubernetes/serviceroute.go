package kubernetes

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// serviceRoute lets the host itself reach services, as the API server does for webhooks. The kernel looks up a route
// before kube-proxy's rules translate a cluster IP, and a site without a gateway has none. Untranslated packets are
// dropped.
func (p plan) serviceRoute() []string {
	route := p.spec.Services + " dev lo"
	return []string{
		"ExecStartPre=-/usr/sbin/ip route replace " + route + " src " + p.address,
		"ExecStopPost=-/usr/sbin/ip route del " + route,
	}
}

// hasServiceRoute detects that the kernel has deleted the route with its source address, as it does when a DHCP
// address loses its link. While kube-proxy is starting or the address is missing, nothing can be done.
func (r *reconciler) hasServiceRoute(ctx context.Context) error {
	services, err := netip.ParsePrefix(r.spec.Services)
	if err != nil {
		return err
	}
	table, err := os.ReadFile(r.path("proc/net/route")) // see proc_net(5)
	entry := fmt.Sprintf("\nlo\t%08X\t", binary.NativeEndian.Uint32(services.Masked().Addr().AsSlice()))
	if err != nil || strings.Contains(string(table), entry) || !slices.Contains(r.Machine.Addresses(), r.address) {
		return nil
	}
	if state, _ := r.Machine.UnitState(ctx, "kube-proxy.service"); state != "active" {
		return nil
	}
	return fmt.Errorf("this host has no route to the services at %s", services)
}

// restoreServiceRoute restarts kube-proxy, whose unit adds the route. Its rules stay in effect meanwhile.
func (r *reconciler) restoreServiceRoute(ctx context.Context) error {
	return r.Machine.StartUnit(ctx, "kube-proxy.service")
}
