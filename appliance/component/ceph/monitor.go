package ceph

import (
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	watchInterval = 2 * time.Second

	electionTime = 30 * time.Second // a monitor that is without a quorum for less is not at fault
	stallTime    = time.Minute      // see [api.MonitorStatus]
)

// monitorState is an observation of this host's monitor.
type monitorState struct {
	exists   bool     // its database
	running  bool     // it responds; the fields below are empty otherwise
	inQuorum bool     // it is the leader or a peon
	names    []string // in its map, by rank
	quorum   []string
	epoch    int
	address  netip.Addr // of the first monitor in its map

	since     time.Time // when running or inQuorum last changed
	hadQuorum bool      // it has been in the quorum since it began to respond
}

// stalled reports whether the monitor has been running without a quorum for a while.
func (m monitorState) stalled(now time.Time) bool {
	return m.running && !m.inQuorum && now.Sub(m.since) >= stallTime
}

// participates reports whether the monitor is in the quorum, or has only just left it for an election.
func (m monitorState) participates(now time.Time) bool {
	return m.inQuorum || m.hadQuorum && now.Sub(m.since) < electionTime
}

func (a *Agent) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if a.Dial != nil {
		return a.Dial(ctx, network, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

// monitorMap is the output of ceph mon dump. The monitors are sorted by rank.
type monitorMap struct {
	Epoch    int `json:"epoch"`
	Monitors []struct {
		Name    string `json:"name"`
		Address string `json:"public_addr"`
	} `json:"mons"`
}

func (m monitorMap) names() (list []string) {
	for _, mon := range m.Monitors {
		list = append(list, mon.Name)
	}
	return list
}

// watcher observes this host's monitor, so that a report needs to run no program.
type watcher struct {
	Root    string // root directory; / outside of tests
	node    string
	sockets sockets
	records *recordStore
	Now     func() time.Time

	dropped time.Time // last restart by [monitorDaemon.dropLostMessages], its only user

	mu         sync.Mutex // guards the fields below
	monitor    monitorState
	recorded   bool     // the host has a record of an OSD
	adoptable  bool     // a disk has an OSD of the cluster without a record, as after a reinstallation
	unreadable []string // see [api.MonitorStatus.UnreadableDisks]
	rebuild    rebuildProgress
}

// Run keeps the observations current until ctx is canceled.
func (w *watcher) Run(ctx context.Context) error {
	for sleep.Aligned(ctx, watchInterval) {
		w.Observe(ctx)
	}
	return nil
}

// Observe updates the observations.
func (w *watcher) Observe(ctx context.Context) {
	w.observeMonitor(ctx)
	records, err := w.records.all()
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
func (w *watcher) observeMonitor(ctx context.Context) monitorState {
	m := monitorState{since: w.Now()}
	if w.hasDatabase() {
		response, err := w.sockets.AskMonitor(ctx, w.node, "mon_status")
		if ctx.Err() != nil {
			return w.lastMonitor()
		}
		if err == nil {
			m = parseMonitor(response)
		}
		m.exists, m.since = true, w.Now()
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

func (w *watcher) lastMonitor() monitorState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.monitor
}

// hasDatabase reports whether this host has a monitor's database. If in doubt it does, so that none is created.
func (w *watcher) hasDatabase() bool {
	_, err := os.Stat(filepath.Join("/", w.Root, monitorDir(w.node), "store.db"))
	return !os.IsNotExist(err)
}

// Report adds the last observation of the monitor, and its part in the current rebuild, which may be nil.
func (w *watcher) Report(eligible bool, current *api.Rebuild, status *api.ServiceStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.monitor
	status.Monitor = &api.MonitorStatus{
		Eligible: eligible, HasOSDs: w.recorded || w.adoptable,
		Exists: m.exists, Running: m.running, InQuorum: m.inQuorum, Stalled: m.stalled(w.Now()),
		Map: m.names, Epoch: m.epoch, UnreadableDisks: w.unreadable,
	}
	w.rebuild.report(current, status)
}

// parseMonitor decodes the response to mon_status. A monitor with any other response does not count as running.
func parseMonitor(response []byte) monitorState {
	var status struct {
		State  string     `json:"state"`
		Quorum []int      `json:"quorum"`
		Map    monitorMap `json:"monmap"`
	}
	if json.Unmarshal(response, &status) != nil || len(status.Map.Monitors) == 0 {
		return monitorState{}
	}
	m := monitorState{running: true, inQuorum: status.State == "leader" || status.State == "peon",
		names: status.Map.names(), epoch: status.Map.Epoch}
	m.address, _ = parseAddress(status.Map.Monitors[0].Address)
	for rank, name := range m.names {
		if m.inQuorum && slices.Contains(status.Quorum, rank) {
			m.quorum = append(m.quorum, name)
		}
	}
	return m
}
