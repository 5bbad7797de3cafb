package probe

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"time"

	"roost/appliance/linux"
)

// systemd-timesyncd(8) touches the file synchronized on every response from a time server, which it polls at least
// every 34 minutes.
const (
	timesync     = "run/systemd/timesync"
	synchronized = "/synchronized"

	syncTimeout      = 40 * time.Minute
	firstSyncTimeout = 5 * time.Minute
)

// timeClient returns the runtime directory of the program that keeps the time.
func (t tree) timeClient() string {
	if t.exists(linux.ChronyDir) {
		return linux.ChronyDir
	}
	return timesync
}

// clock checks that a time server responds. It does nothing where no time client is running, as in containers.
func (p *Probes) clock(_ context.Context, f *result) {
	t := tree(p.Root)
	started, err := os.Stat(t.path(t.timeClient()))
	if err != nil || t.exists(linux.PTPFile) { // PTP has its own alarms
		return
	}
	within := firstSyncTimeout
	last := started.ModTime()
	if answered, err := os.Stat(t.path(t.timeClient() + synchronized)); err == nil {
		within = syncTimeout
		last = answered.ModTime()
	}
	if f.now.Sub(last) > within {
		f.add("clock-unsynchronised", "", "no time server responds")
	}
}

// dnsProbe checks that at least one DNS server responds.
type dnsProbe struct {
	probes *Probes
	query  func(ctx context.Context, server netip.Addr) error
}

// uplinks is the file in which systemd-resolved(8) lists its upstream servers, including those from DHCP.
const uplinks = "run/systemd/resolve/resolv.conf"

func (l *dnsProbe) check(ctx context.Context, f *result) {
	servers := nameServers(tree(l.probes.Root).text(uplinks))
	for _, server := range servers {
		if l.query(ctx, server) == nil {
			return
		}
	}
	if len(servers) > 0 {
		f.add("names-unanswered", "", "no DNS server responds: "+joined(servers))
	}
}

func nameServers(text string) (out []netip.Addr) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "nameserver" {
			continue
		}
		if server, err := netip.ParseAddr(fields[1]); err == nil && !server.IsLoopback() {
			out = append(out, server)
		}
	}
	return out
}

func joined(list []netip.Addr) string {
	var parts []string
	for _, a := range list {
		parts = append(parts, a.String())
	}
	return strings.Join(parts, ", ")
}
