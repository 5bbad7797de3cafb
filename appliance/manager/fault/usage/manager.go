package usage

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Config configures a [Manager]. Only Store is required.
type Config struct {
	Store     *store.Store
	Dir       string            // directory for the history; required for [Manager.Replicate]
	Self      string            // this controller's URL, as in the site record
	Transport http.RoundTripper // transport to the other controllers, with this host's certificate; nil: there are none
	Now       func() time.Time
	Log       *slog.Logger
}

// Manager keeps the current usage and its history on a controller.
type Manager struct {
	config  Config
	session string          // distinguishes the revisions of this process from earlier ones
	history func() *history // loads it on first use, so that it does not delay the start of a controller
	file    file

	synchronized time.Time // time by the wall clock; only for [Manager.Replicate]

	mu         sync.Mutex                                   // guards the fields below
	samples    map[string]sample                            // samples by subject
	vms        map[string]received[map[string]api.VMSample] // counters of VMs by host ID and UUID
	ceph       received[*api.CephSample]
	kubernetes received[api.ClusterSample]
}

// sample is the last usage that a host reported.
type sample struct {
	values
	current  api.Usage // values of [api.CurrentGauges]
	received time.Time // time by the monotonic clock
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	config.Log = cmp.Or(config.Log, slog.New(slog.DiscardHandler))
	m := &Manager{config: config, session: rand.Text(), file: file{dir: config.Dir}, samples: map[string]sample{}}
	m.vms = map[string]received[map[string]api.VMSample]{}
	m.history = sync.OnceValue(func() *history {
		h := &history{subjects: map[string]*rings{}}
		if config.Dir == "" {
			return h
		}
		if damaged, err := m.file.load(h); damaged > 0 || err != nil {
			config.Log.Warn("cannot read all of the stored graphs", "damagedLines", damaged, "error", err)
		}
		return h
	})
	return m
}

// Observe accepts the usage in a host's report, which may be nil.
func (m *Manager) Observe(host string, u api.Usage) {
	if u == nil {
		return
	}
	current := api.Usage{}
	for _, gauge := range api.CurrentGauges() {
		if v, ok := u[gauge]; ok && v >= 0 && v <= maxValue {
			current[gauge] = v
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.samples[host] = sample{valuesOf(api.HostGauges(), u), current, time.Now()}
}

// current returns the samples that have not expired.
func (m *Manager) current() map[string]sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.samples, func(_ string, s sample) bool { return time.Since(s.received) > maxSampleAge })
	return maps.Clone(m.samples)
}

// Run runs while this controller is active, and records the usage at an interval.
func (m *Manager) Run(ctx context.Context) error {
	for sleep.Aligned(ctx, sampleInterval) {
		if err := m.Record(ctx); err != nil && ctx.Err() == nil {
			m.config.Log.Debug("cannot record the usage", "error", err)
		}
	}
	return nil
}

// Record adds the current usage, alarms and updates to the history.
func (m *Manager) Record(ctx context.Context) error {
	var hosts []*api.Host
	var alarms []*api.Alarm
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error {
		hosts = store.Hosts().Scan(tx)
		alarms = store.Alarms().Scan(tx)
		return nil
	})
	if err != nil {
		return err
	}
	history := m.history()
	now := m.config.Now()
	samples := m.current()
	worst := worstAlarms(alarms)
	ceph := worst[cephSubject]
	hasCeph := false
	for _, h := range hosts {
		if h.Phase != api.InService {
			continue
		}
		update := updateOf(h)
		var v *values
		if s, ok := samples[h.ID]; ok {
			v = &s.values
		}
		history.add(h.ID, now, v, worst["host/"+h.ID].union(update))
		if h.Data != nil {
			ceph = ceph.union(update)
			hasCeph = true
		}
	}
	history.addVMs(samples, now)
	if u := cephUsage(hosts); u != nil {
		history.add(cephSubject, now, new(valuesOf(api.CephGauges(), u)), ceph)
	} else if hasCeph {
		history.add(cephSubject, now, nil, ceph)
	}
	return nil
}

// worstAlarms returns the mark of the most severe active alarm on each root entity, and of several the newest.
func worstAlarms(alarms []*api.Alarm) map[string]marks {
	worst := map[string]*api.Alarm{}
	for _, a := range alarms {
		if a.State != api.Active || a.Severity.Rank() == 0 {
			continue
		}
		w := worst[a.Root()]
		if w == nil || cmp.Or(a.Severity.Rank()-w.Severity.Rank(), a.Raised.Compare(w.Raised)) > 0 {
			worst[a.Root()] = a
		}
	}
	out := map[string]marks{}
	for root, a := range worst {
		out[root] = marks{severity: a.Severity, alarm: markName(a.Label())}
	}
	return out
}

// updateOf returns the mark of a host's update, if one is in progress.
func updateOf(h *api.Host) marks {
	if r := cmp.Or(h.Software.Wanted, h.Software.Running); r != nil && h.Software.Updating() {
		return marks{version: markName(string(r.Version))}
	}
	return marks{}
}

// markName makes a name fit into a field of a line.
func markName(name string) string {
	name = strings.Join(strings.FieldsFunc(name, unicode.IsControl), " ")
	return strings.ToValidUTF8(name[:min(len(name), maxName)], "")
}

// Current returns the current usage. Only the active controller has that of hosts.
func (m *Manager) Current(ctx context.Context) (*api.SiteUsage, error) {
	var hosts []*api.Host
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		hosts = store.Hosts().Scan(tx)
		return nil
	})
	if err != nil {
		return nil, err
	}
	out := &api.SiteUsage{Hosts: []api.HostUsage{}, Ceph: cephUsage(hosts)}
	samples := m.current()
	out.Total = api.Usage{}
	for _, h := range hosts {
		if h.Phase != api.InService {
			continue
		}
		one := api.HostUsage{Host: h.ID, Name: h.Name}
		if s, ok := samples[h.ID]; ok {
			one.Usage = maps.Clone(s.current)
			maps.Copy(one.Usage, s.usage(api.HostGauges()))
		}
		out.Hosts = append(out.Hosts, one)
		addToTotal(out.Total, h, one.Usage)
	}
	slices.SortFunc(out.Hosts, func(a, b api.HostUsage) int { return strings.Compare(a.Name, b.Name) })
	out.CephFull = m.cephFull(out.Ceph)
	return out, nil
}

// addToTotal adds a host to the total of a site. Its ratios are weighted by its sizes.
func addToTotal(total api.Usage, h *api.Host, u api.Usage) {
	add := func(ratio, sum string, size float64) {
		if used, ok := u[ratio]; ok && size > 0 {
			total[sum] += size
			total[ratio] += (used - total[ratio]) * size / total[sum]
		}
	}
	add(api.GaugeCPU, api.GaugeCPUCount, float64(h.CPUs))
	add(api.GaugeMemory, api.GaugeMemorySize, float64(h.Memory))
	add(api.GaugeDisk, api.GaugeDiskSize, u[api.GaugeDiskSize])
}

// cephFull returns the forecast for a current usage, which may be nil.
func (m *Manager) cephFull(current api.Usage) time.Time {
	if current == nil {
		return time.Time{}
	}
	now := m.config.Now()
	return forecast(m.history().graphs(cephSubject, api.CephGauges(), "year", now).Points, current, now)
}

// HostGraphs returns the graphs of a host for one of [api.Periods]; the default is the first.
func (m *Manager) HostGraphs(ctx context.Context, ref, period string) (*api.Graphs, error) {
	var h *api.Host
	err := m.config.Store.View(ctx, func(tx *store.Tx) (err error) {
		h, err = store.FindHost(tx, ref)
		return err
	})
	if err != nil {
		return nil, err
	}
	return m.graphs(h.ID, api.HostGauges(), period)
}

// CephGraphs is like [Manager.HostGraphs] for Ceph, and adds the forecast. Without Ceph, the graphs have no points.
func (m *Manager) CephGraphs(ctx context.Context, period string) (*api.Graphs, error) {
	out, err := m.graphs(cephSubject, api.CephGauges(), period)
	if err != nil {
		return nil, err
	}
	var current api.Usage
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		current = cephUsage(store.Hosts().Scan(tx))
		return nil
	})
	out.Full = m.cephFull(current)
	return out, err
}

func (m *Manager) graphs(subject string, gauges []api.Gauge, period string) (*api.Graphs, error) {
	period = cmp.Or(period, "hour")
	if !slices.Contains(api.Periods(), period) {
		return nil, api.Invalid.Errorf("cannot show graphs: period %.40q is not hour, day, week, month or year", period)
	}
	return m.history().graphs(subject, gauges, period, m.config.Now()), nil
}
