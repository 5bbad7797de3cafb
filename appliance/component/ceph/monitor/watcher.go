package monitor

import (
	"context"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/units"
	"roost/images/sleep"
)

const (
	watchInterval = 2 * time.Second

	electionTime = 30 * time.Second // a monitor that is without a quorum for less is not at fault
	stallTime    = time.Minute      // see [api.MonitorStatus]
)

// State is an observation of this host's monitor.
type State struct {
	Exists   bool     // the monitor has a database
	running  bool     // the monitor responds; the fields below are empty otherwise
	inQuorum bool     // the monitor is the leader or a peon
	names    []string // names in its map, by rank
	quorum   []string
	epoch    int
	address  netip.Addr // address of the first monitor in its map

	since     time.Time // time at which running or inQuorum last changed
	hadQuorum bool      // the monitor has been in the quorum since it began to respond
}

// stalled reports whether the monitor has been running without a quorum for a while.
func (m State) stalled(now time.Time) bool {
	return m.running && !m.inQuorum && now.Sub(m.since) >= stallTime
}

// participates reports whether the monitor is in the quorum, or has only just left it for an election.
func (m State) participates(now time.Time) bool {
	return m.inQuorum || m.hadQuorum && now.Sub(m.since) < electionTime
}

// Watcher observes this host's monitor, so that a report needs to run no program.
type Watcher struct {
	Root    string // root directory; / outside of tests
	Node    string
	Sockets client.Sockets
	Records *osd.Store
	Now     func() time.Time

	dropped time.Time // last restart by [Daemon.DropLostMessages], its only user

	mu         sync.Mutex // guards the fields below
	monitor    State
	recorded   bool     // the host has a record of an OSD
	adoptable  bool     // a disk has an OSD of the cluster without a record, as after a reinstallation
	unreadable []string // see [api.MonitorStatus.UnreadableDisks]
	rebuild    rebuildProgress
}

// Run keeps the observations current until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) error {
	for sleep.Aligned(ctx, watchInterval) {
		w.Observe(ctx)
	}
	return nil
}

// Observe updates the observations.
func (w *Watcher) Observe(ctx context.Context) {
	w.observeMonitor(ctx)
	records, err := w.Records.All()
	if err != nil {
		return // the steps report it
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.recorded = false
	for _, o := range records {
		w.recorded = w.recorded || o.Created
	}
}

// observeMonitor queries the monitor's admin socket, which answers without a quorum and costs no Python process.
func (w *Watcher) observeMonitor(ctx context.Context) State {
	m := State{since: w.Now()}
	if w.HasDatabase() {
		response, err := w.Sockets.AskMonitor(ctx, w.Node, "mon_status")
		if ctx.Err() != nil {
			return w.Last()
		}
		if err == nil {
			m = parseMonitor(response)
		}
		m.Exists = true
		m.since = w.Now()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.monitor
	if last.running == m.running && last.inQuorum == m.inQuorum && !last.since.IsZero() {
		m.since = last.since
	}
	m.hadQuorum = m.inQuorum || m.running && last.hadQuorum
	w.monitor = m
	return m
}

// Last returns the last observation of the monitor.
func (w *Watcher) Last() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.monitor
}

// HasDatabase reports whether this host has a monitor's database. If in doubt it does, so that none is created.
func (w *Watcher) HasDatabase() bool {
	_, err := os.Stat(filepath.Join("/", w.Root, units.MonitorDir(w.Node), "store.db"))
	return !os.IsNotExist(err)
}

// Report adds the last observation of the monitor, and its part in the current rebuild, which may be nil.
func (w *Watcher) Report(eligible bool, current *api.Rebuild, status *api.ServiceStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.monitor
	status.Monitor = &api.MonitorStatus{
		Eligible: eligible, HasOSDs: w.recorded || w.adoptable,
		Exists: m.Exists, Running: m.running, InQuorum: m.inQuorum, Stalled: m.stalled(w.Now()),
		Map: m.names, Epoch: m.epoch, UnreadableDisks: w.unreadable,
	}
	w.rebuild.report(current, status)
}

// parseMonitor decodes the response to mon_status. A monitor with any other response does not count as running.
func parseMonitor(response []byte) State {
	var status struct {
		State  string            `json:"state"`
		Quorum []int             `json:"quorum"`
		Map    client.MonitorMap `json:"monmap"`
	}
	if json.Unmarshal(response, &status) != nil || len(status.Map.Monitors) == 0 {
		return State{}
	}
	m := State{running: true, inQuorum: status.State == "leader" || status.State == "peon",
		names: status.Map.Names(), epoch: status.Map.Epoch}
	m.address, _ = client.ParseAddress(status.Map.Monitors[0].Address)
	for rank, name := range m.names {
		if m.inQuorum && slices.Contains(status.Quorum, rank) {
			m.quorum = append(m.quorum, name)
		}
	}
	return m
}
