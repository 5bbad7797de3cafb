package console

import (
	"fmt"
	"math"
	"slices"
	"time"

	"roost/appliance/api"
)

// tile is one figure at the top of a page.
type tile struct {
	Title, Value, Detail string
	Share                *share // drawn as a bar; may be nil
}

// share is a ratio in percent.
type share struct{ Percent int }

// shareOf returns a ratio of a usage, or nil if it was not measured.
func shareOf(u api.Usage, gauge string) *share {
	if v, ok := u[gauge]; ok {
		return &share{int(math.Round(100 * v))}
	}
	return nil
}

// tiles is a row of figures. It omits those that were not measured.
type tiles []tile

func (t *tiles) addShare(title string, s *share, detail string) {
	if s != nil {
		*t = append(*t, tile{title, fmt.Sprintf("%d %%", s.Percent), detail, s})
	}
}

// addCapacity adds the CPUs, the memory and the state partition of a host, or of all hosts.
func (t *tiles) addCapacity(u api.Usage, cpus int, memory float64) {
	t.addShare("CPU", shareOf(u, api.GaugeCPU), "of "+plural(cpus, "CPU"))
	t.addShare("Memory", shareOf(u, api.GaugeMemory), partOf(u[api.GaugeMemory], memory, memorySize))
	t.addShare("Local storage", shareOf(u, api.GaugeDisk), partOf(u[api.GaugeDisk], u[api.GaugeDiskSize], diskSize))
}

// partOf returns a text such as "2 GB of 8 GB", or "" if the total is unknown.
func partOf(ratio, total float64, format func(int64) string) string {
	used := int64(ratio * total)
	switch {
	case total <= 0:
		return ""
	case used <= 0:
		return "of " + format(int64(total))
	}
	return format(used) + " of " + format(int64(total))
}

func (p *page) usage() (*api.SiteUsage, error) { return get[api.SiteUsage](p, "/v1/usage") }

// UsageElsewhere returns the URL of the active controller if this one is a standby, which has no current usage.
func (p *page) UsageElsewhere() string {
	if _, err := p.usage(); api.Misdirected.In(err) {
		return p.problem(err).Controller
	}
	return ""
}

// withUsage returns the hosts with their current usage. Without it, the memory is that of a host's record.
func (p *page) withUsage(hosts []hostView) []hostView {
	current := map[string]api.Usage{}
	if site, err := p.usage(); err == nil { // otherwise show the hosts without it
		for _, h := range site.Hosts {
			current[h.Host] = h.Usage
		}
	}
	hosts = slices.Clone(hosts)
	for i, h := range hosts {
		hosts[i].Usage = current[h.ID]
		if hosts[i].Usage == nil && h.Monitored() && h.Used() > 0 {
			hosts[i].Usage = api.Usage{api.GaugeMemory: float64(h.Used()) / 100}
		}
	}
	return hosts
}

// Share returns one of the host's ratios, or nil.
func (h hostView) Share(gauge string) *share { return shareOf(h.Usage, gauge) }

// Uptime returns the time since the host's boot, or "" if it is unknown.
func (h hostView) Uptime() string {
	seconds, ok := h.Usage[api.GaugeUptime]
	minutes := int64(seconds / 60)
	switch {
	case !ok:
		return ""
	case minutes < 60:
		return fmt.Sprintf("%d min", minutes)
	case minutes < 24*60:
		return fmt.Sprintf("%d h %d min", minutes/60, minutes%60)
	}
	return fmt.Sprintf("%d d %d h", minutes/(24*60), minutes/60%24)
}

// SiteTiles returns the figures of the entire site.
func (p *page) SiteTiles() (out tiles, err error) {
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	site, err := p.usage()
	if api.Misdirected.In(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	out.addCapacity(site.Total, int(site.Total[api.GaugeCPUCount]), site.Total[api.GaugeMemorySize])
	if capacity := site.Ceph[api.GaugeCapacity]; capacity > 0 {
		ratio := site.Ceph[api.GaugeStored] / capacity
		out.addShare("Ceph storage", &share{int(math.Round(100 * ratio))}, partOf(ratio, capacity, diskSize))
	}
	online := tile{Title: "Hosts online", Detail: "none is offline"}
	all := only(hosts, func(h hostView) bool { return h.Phase == api.InService })
	offline := len(only(all, hostView.Offline))
	online.Value = fmt.Sprintf("%d of %d", len(all)-offline, len(all))
	if offline > 0 {
		online.Detail = fmt.Sprintf("%d offline, not in the totals", offline)
	}
	return append(out, online), nil
}

// HostTiles returns the figures of the page's host.
func (p *page) HostTiles() (out tiles, err error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	h = p.withUsage([]hostView{h})[0]
	u := h.Usage
	out.addCapacity(u, h.CPUs, float64(h.Memory))
	if v, ok := u[api.GaugeIOWait]; ok {
		out = append(out, tile{"I/O delay", fmt.Sprintf("%.1f %%", 100*v), "of CPU time", h.Share(api.GaugeIOWait)})
	}
	if v, ok := u[api.GaugeLoad1]; ok {
		out = append(out, tile{Title: "Load average", Value: fmt.Sprintf("%.2f", v),
			Detail: fmt.Sprintf("5 min: %.2f\n15 min: %.2f", u[api.GaugeLoad5], u[api.GaugeLoad15])})
	}
	if v, ok := u[api.GaugeUptime]; ok {
		booted := p.now.Add(-time.Duration(v) * time.Second)
		out = append(out, tile{Title: "Uptime", Value: h.Uptime(), Detail: "since " + shortTime(booted, p.now)})
	}
	return out, nil
}
