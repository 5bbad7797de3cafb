package hypervisor

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const usageInterval = 10 * time.Second

// domainStats is the output of virsh domstats for one VM, with the counters of its NICs and of its disks summed.
type domainStats map[string]float64

// MeasureGuests calls report with the usage of this host's VMs by UUID, at an interval until ctx ends.
func (a *Agent) MeasureGuests(ctx context.Context, report func(map[string]api.Usage)) error {
	var before map[string]domainStats
	for then := time.Now(); sleep.Aligned(ctx, usageInterval); {
		stats := a.readStats(ctx)
		now := time.Now()
		all := map[string]api.Usage{}
		for id, s := range stats {
			all[id] = s.since(before[id], now.Sub(then))
		}
		report(all)
		before = stats
		then = now
	}
	return nil
}

// readStats returns the statistics of the running VMs by UUID, as far as libvirt provides them in time.
func (a *Agent) readStats(ctx context.Context) map[string]domainStats {
	if !a.hasGuests() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	out, _ := a.Machine.Run(ctx, nil, "virsh", "--connect", "qemu:///system", "domstats", "--list-active", "--nowait",
		"--cpu-total", "--vcpu", "--balloon", "--interface", "--block") // a failure leaves a gap in the graphs
	byID := map[string]domainStats{}
	for name, stats := range parseStats(string(out)) {
		if text, err := os.ReadFile(filepath.Join("/", a.Root, guestsDir, name+".xml")); err == nil {
			byID[parseGuest(text).id] = stats
		}
	}
	return byID
}

var deviceIndex = regexp.MustCompile(`^(net|block)\.\d+`)

// parseStats returns the statistics by the name of their domain.
func parseStats(text string) map[string]domainStats {
	all := map[string]domainStats{}
	current := domainStats{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		key, value, _ := strings.Cut(line, "=")
		if name, ok := strings.CutPrefix(line, "Domain: "); ok {
			current = domainStats{}
			all[strings.Trim(name, "'")] = current
		} else if n, err := strconv.ParseUint(value, 10, 64); err == nil {
			current[deviceIndex.ReplaceAllString(key, "$1")] += float64(n)
		}
	}
	return all
}

// since returns the usage since earlier statistics, which may be nil. It omits a counter that was reset.
func (s domainStats) since(before domainStats, elapsed time.Duration) api.Usage {
	u := api.Usage{}
	for gauge, key := range map[string]string{
		api.GaugeCPU: "cpu.time", api.GaugeDiskRead: "block.rd.bytes", api.GaugeDiskWrite: "block.wr.bytes",
		api.GaugeReceive: "net.rx.bytes", api.GaugeTransmit: "net.tx.bytes",
	} {
		now, measured := s[key]
		if then, ok := before[key]; ok && measured && now >= then {
			u[gauge] = math.Round((now - then) / elapsed.Seconds())
		}
	}
	ratio := func(part, all float64) float64 { return math.Round(1e4*min(max(part/all, 0), 1)) / 1e4 }
	if nanoseconds, ok := u[api.GaugeCPU]; ok { // with QEMU's own threads, it can exceed the VM's CPUs
		u[api.GaugeCPU] = ratio(nanoseconds, 1e9*max(s["vcpu.current"], 1))
	}
	if usable, ok := s["balloon.usable"]; ok && s["balloon.available"] > 0 { // reported by the guest's driver
		u[api.GaugeMemory] = ratio(s["balloon.available"]-usable, s["balloon.available"])
	} else if s["balloon.rss"] > 0 && s["balloon.maximum"] > 0 {
		u[api.GaugeMemory] = ratio(s["balloon.rss"], s["balloon.maximum"])
	}
	return u
}
