package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	probing "github.com/prometheus-community/pro-bing"
	"github.com/vishvananda/netlink"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
)

const (
	lookupTimeout  = 10 * time.Second
	pingTimeout    = 3 * time.Second
	connectTimeout = 5 * time.Second
	pings          = 4
)

// ping resolves the target, looks up its route, pings it, and connects to its port. It stops at a step without which
// the next ones are impossible.
func (a *Agent) ping(ctx context.Context, request *api.PingRequest) (*api.PingResult, error) {
	name, port, err := request.Parse()
	if err != nil {
		return nil, err
	}
	result := &api.PingResult{}
	add := func(step api.PingStep) bool {
		result.Steps = append(result.Steps, step)
		return step.OK
	}
	address, err := netip.ParseAddr(name)
	if err != nil {
		var step api.PingStep
		address, step = lookUp(ctx, name)
		if !add(step) {
			return result, nil
		}
	}
	address = address.Unmap()
	if a.Allow(address) != nil {
		return nil, api.Invalid.Errorf("%s is not the address of a machine in the network; "+
			"loopback, link-local, multicast and metadata addresses are refused", address)
	}
	if !add(findRoute(address)) {
		return result, nil
	}
	result.Reachable = add(echo(ctx, address, request.MTU))
	if port != 0 {
		result.Reachable = add(a.connect(ctx, netip.AddrPortFrom(address, port)))
	}
	return result, nil
}

func succeeded(step, format string, args ...any) api.PingStep {
	return api.PingStep{Name: step, OK: true, Detail: fmt.Sprintf(format, args...)}
}

func failed(step, format string, args ...any) api.PingStep {
	return api.PingStep{Name: step, Detail: fmt.Sprintf(format, args...)}
}

func milliseconds(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) }

// lookUp returns the address of a name that this host would connect to first.
func lookUp(ctx context.Context, name string) (netip.Addr, api.PingStep) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	began := time.Now()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return netip.Addr{}, failed("lookup", "the name %s does not exist", name)
	} else if err != nil {
		return netip.Addr{}, failed("lookup",
			"no name server has an answer for %s; use its full name, or check the setting dns", name)
	}
	var texts []string
	for _, address := range addresses {
		texts = append(texts, address.Unmap().String())
	}
	shown := strings.Join(texts[:min(len(texts), 8)], ", ")
	return addresses[0], succeeded("lookup", "%s in %s", shown, milliseconds(time.Since(began)))
}

func findRoute(address netip.Addr) api.PingStep {
	routes, err := netlink.RouteGet(address.AsSlice())
	if err != nil || len(routes) == 0 {
		return failed("route", "the host has no route to %s; check its gateway", address)
	}
	route := routes[0]
	if route.Type == syscall.RTN_LOCAL {
		return succeeded("route", "%s is an address of this host", address)
	}
	words := []string{address.String()}
	if route.Gw != nil {
		words = append(words, "via", route.Gw.String())
	}
	if link, err := net.InterfaceByIndex(route.LinkIndex); err == nil {
		words = append(words, "on", link.Name)
	}
	return succeeded("route", "%s from %s", strings.Join(words, " "), route.Src)
}

// echo sends ICMP echo requests. With an MTU, they have that size and may not be fragmented.
func echo(ctx context.Context, address netip.Addr, mtu int) api.PingStep {
	pinger := probing.New("")
	pinger.SetIPAddr(&net.IPAddr{IP: address.AsSlice()})
	pinger.SetPrivileged(true)
	pinger.SetLogger(probing.NoopLogger{})
	pinger.Count = pings
	pinger.Interval = 100 * time.Millisecond
	pinger.Timeout = pingTimeout
	if mtu != 0 {
		pinger.Size = mtu - 28 // the headers of IPv4 and ICMP
		if address.Is6() {
			pinger.Size = mtu - 48
		}
		pinger.SetDoNotFragment(true)
	}
	if err := pinger.RunWithContext(ctx); errors.Is(err, syscall.EMSGSIZE) {
		return failed("ping", "packets of %d bytes exceed the MTU of the interface or of the path", mtu)
	} else if err != nil {
		return failed("ping", "cannot send: %v", err)
	}
	s := pinger.Statistics()
	if s.PacketsRecv == 0 {
		return failed("ping", "0 of %d answered", s.PacketsSent)
	}
	return succeeded("ping", "%d of %d answered, in %s to %s",
		s.PacketsRecv, s.PacketsSent, milliseconds(slices.Min(s.Rtts)), milliseconds(slices.Max(s.Rtts)))
}

// connect opens a TCP connection, and closes it without sending data.
func (a *Agent) connect(ctx context.Context, to netip.AddrPort) api.PingStep {
	began := time.Now()
	conn, err := egress.Guard{Allow: a.Allow, Timeout: connectTimeout}.Dialer().DialContext(ctx, "tcp", to.String())
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return failed("tcp", "port %d refuses connections; it is closed, or a firewall rejects them", to.Port())
	case errors.Is(err, syscall.EHOSTUNREACH):
		return failed("tcp", "no machine answers at %s, or a router rejects the connection", to.Addr())
	case os.IsTimeout(err):
		return failed("tcp", "port %d has not answered in %s; the machine is off, or a firewall drops the packets",
			to.Port(), connectTimeout)
	case err != nil:
		return failed("tcp", "%v", err)
	}
	defer conn.Close()
	return succeeded("tcp", "connected to port %d in %s", to.Port(), milliseconds(time.Since(began)))
}
