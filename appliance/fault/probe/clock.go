package probe

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"time"
)

// synchronized is touched by systemd-timesyncd(8) at each answer of a time server, of which there is one in 34
// minutes at least.
const (
	timesync     = "run/systemd/timesync"
	synchronized = timesync + "/synchronized"

	answerWithin = 40 * time.Minute
	firstAnswer  = 5 * time.Minute
)

// clock looks whether time servers answer. Where systemd-timesyncd does not run, as in containers, somebody else
// keeps the time.
func (p *Probes) clock(_ context.Context, f *finds) {
	t := tree(p.Root)
	started, err := os.Stat(t.path(timesync))
	if err != nil {
		return
	}
	within, last := firstAnswer, started.ModTime()
	if answered, err := os.Stat(t.path(synchronized)); err == nil {
		within, last = answerWithin, answered.ModTime()
	}
	if f.now.Sub(last) > within {
		f.add("clock-unsynchronised", "", "no time server answers")
	}
}

// names looks whether one of the name servers answers.
type names struct {
	probes *Probes
	ask    func(ctx context.Context, server netip.Addr) error
}

// uplinks is where systemd-resolved(8) lists the servers that it asks, those of DHCP among them.
const uplinks = "run/systemd/resolve/resolv.conf"

func (l *names) find(ctx context.Context, f *finds) {
	servers := nameServers(tree(l.probes.Root).text(uplinks))
	for _, server := range servers {
		if l.ask(ctx, server) == nil {
			return
		}
	}
	if len(servers) > 0 {
		f.add("names-unanswered", "", "none of its name servers answers: "+joined(servers))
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
	var words []string
	for _, a := range list {
		words = append(words, a.String())
	}
	return strings.Join(words, ", ")
}
