package hypervisor

import (
	"context"
	"encoding/xml"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	usageInterval = 10 * time.Second
	maxDevices    = 1024 // devices of one kind in a domain
)

// domainStats is the output of virsh domstats for one VM.
type domainStats map[string]string

// MeasureGuests calls report with the usage and the counters of this host's VMs by UUID, at an interval until ctx ends.
func (a *Agent) MeasureGuests(ctx context.Context, report func(map[string]api.Usage, map[string]api.VMSample)) error {
	var before map[string]domainStats
	for then := time.Now(); sleep.Aligned(ctx, usageInterval); {
		stats, samples := a.readStats(ctx)
		now := time.Now()
		all := map[string]api.Usage{}
		for id, s := range stats {
			all[id] = s.since(before[id], now.Sub(then))
		}
		report(all, samples)
		before = stats
		then = now
	}
	return nil
}

// readStats returns the statistics of the running VMs by UUID, as far as libvirt provides them in time. A VM that is
// still arriving belongs to its source.
func (a *Agent) readStats(ctx context.Context) (map[string]domainStats, map[string]api.VMSample) {
	byID := map[string]domainStats{}
	samples := map[string]api.VMSample{}
	if !a.hasGuests() {
		return byID, samples
	}
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	out, _ := a.Machine.Run(ctx, nil, "virsh", "--connect", "qemu:///system", "domstats", "--list-active", "--nowait",
		"--cpu-total", "--vcpu", "--balloon", "--interface", "--block") // a failure leaves a gap in the graphs
	for name, stats := range parseStats(string(out)) {
		var d sampledDomain
		text, err := os.ReadFile(filepath.Join("/", a.Root, guestsDir, name+".xml"))
		if err != nil || xml.Unmarshal(text, &d) != nil || d.Job.Async == jobIncoming {
			continue
		}
		sample := stats.sample(&d)
		sample.Uptime, sample.Booted = a.inspectQEMU(d.PID)
		byID[d.ID] = stats
		samples[d.ID] = sample
	}
	return byID, samples
}

// parseStats returns the statistics by the name of their domain.
func parseStats(text string) map[string]domainStats {
	all := map[string]domainStats{}
	current := domainStats{}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "Domain: "); ok {
			current = domainStats{}
			all[strings.Trim(name, "'")] = current
		} else if key, value, ok := strings.Cut(line, "="); ok {
			current[key] = value
		}
	}
	return all
}

// count returns a number, or 0 if it is absent.
func (s domainStats) count(key string) uint64 {
	n, _ := strconv.ParseUint(s[key], 10, 64)
	return n
}

// devices returns the prefixes of the keys of each device of a kind: net or block.
func (s domainStats) devices(kind string) (prefixes []string) {
	for i := range min(s.count(kind+".count"), maxDevices) {
		prefixes = append(prefixes, fmt.Sprintf("%s.%d.", kind, i))
	}
	return prefixes
}

// total returns a counter, and whether it was measured. That of a kind of device, such as net.rx.bytes, is the sum of
// all devices.
func (s domainStats) total(key string) (sum float64, measured bool) {
	keys := []string{key}
	kind, counter, _ := strings.Cut(key, ".")
	for _, prefix := range s.devices(kind) {
		keys = append(keys, prefix+counter)
	}
	for _, key := range keys {
		sum += float64(s.count(key))
		measured = measured || s[key] != ""
	}
	return sum, measured
}

// memory returns the KiB in use and their limit. Without the guest's driver, they are those of QEMU.
func (s domainStats) memory() (used, size uint64) {
	if size := s.count("balloon.available"); size > 0 && s["balloon.usable"] != "" {
		return size - min(s.count("balloon.usable"), size), size
	}
	size = s.count("balloon.maximum")
	return min(s.count("balloon.rss"), size), size
}

// since returns the usage since earlier statistics, which may be nil. It omits a counter that was reset.
func (s domainStats) since(before domainStats, elapsed time.Duration) api.Usage {
	u := api.Usage{}
	for gauge, key := range map[string]string{
		api.GaugeCPU: "cpu.time", api.GaugeDiskRead: "block.rd.bytes", api.GaugeDiskWrite: "block.wr.bytes",
		api.GaugeReceive: "net.rx.bytes", api.GaugeTransmit: "net.tx.bytes",
	} {
		now, measured := s.total(key)
		if then, ok := before.total(key); ok && measured && now >= then {
			u[gauge] = math.Round((now - then) / elapsed.Seconds())
		}
	}
	ratio := func(part, all float64) float64 { return math.Round(1e4*min(max(part/all, 0), 1)) / 1e4 }
	if nanoseconds, ok := u[api.GaugeCPU]; ok { // with QEMU's own threads, it can exceed the VM's CPUs
		u[api.GaugeCPU] = ratio(nanoseconds, 1e9*float64(max(s.count("vcpu.current"), 1)))
	}
	if used, size := s.memory(); used > 0 {
		u[api.GaugeMemory] = ratio(float64(used), float64(size))
	}
	return u
}
