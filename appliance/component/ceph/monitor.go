package ceph

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const (
	watchInterval = 2 * time.Second
	socketTimeout = 10 * time.Second
	maxResponse   = 1 << 20 // bytes from an admin socket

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

// observations are what a host reports without running a program.
type observations struct {
	mu        sync.Mutex // guards the fields below
	monitor   monitorState
	recorded  bool // the host has a record of an OSD
	adoptable bool // a disk has an OSD of the cluster without a record, as after a reinstallation
	rebuild   rebuildProgress
	events    []string             // see [observations.remember]
	confirmed map[string]time.Time // by step, the start of the unit for which it has succeeded; see [reconciler.once]

	unreadable []string // see [api.MonitorStatus.UnreadableDisks]

	accounts sync.Map // by step, the state that it has applied; see [reconciler.accountStep]
}

// WatchMonitor keeps the observations of [Agent.Report] current until ctx is canceled.
func (a *Agent) WatchMonitor(ctx context.Context) error {
	for sleep.Aligned(ctx, watchInterval) {
		a.Observe(ctx)
	}
	return nil
}

// Observe updates the observations of [Agent.Report].
func (a *Agent) Observe(ctx context.Context) {
	a.observeMonitor(ctx)
	records, err := a.records()
	if err != nil {
		return // the steps report it
	}
	a.seen.mu.Lock()
	defer a.seen.mu.Unlock()
	a.seen.recorded = false
	for _, o := range records {
		a.seen.recorded = a.seen.recorded || o.Created
	}
}

// observeMonitor queries the monitor's admin socket, which answers without a quorum and costs no Python process.
func (a *Agent) observeMonitor(ctx context.Context) monitorState {
	m := monitorState{since: a.Now()}
	if a.hasDatabase() {
		response, err := a.askMonitor(ctx, "mon_status")
		if ctx.Err() != nil {
			return a.lastMonitor()
		}
		if err == nil {
			m = parseMonitor(response)
		}
		m.exists, m.since = true, a.Now()
	}
	a.seen.mu.Lock()
	defer a.seen.mu.Unlock()
	last := a.seen.monitor
	if last.running == m.running && last.inQuorum == m.inQuorum && !last.since.IsZero() {
		m.since = last.since
	}
	m.hadQuorum = m.inQuorum || m.running && last.hadQuorum
	a.seen.monitor = m
	return m
}

func (a *Agent) lastMonitor() monitorState {
	a.seen.mu.Lock()
	defer a.seen.mu.Unlock()
	return a.seen.monitor
}

// hasDatabase reports whether this host has a monitor's database. If in doubt it does, so that none is created.
func (a *Agent) hasDatabase() bool {
	_, err := os.Stat(filepath.Join("/", a.Root, monitorDir(a.Node), "store.db"))
	return !os.IsNotExist(err)
}

func (a *Agent) askMonitor(ctx context.Context, command string) ([]byte, error) {
	return a.askDaemon(ctx, "mon."+a.Node, map[string]any{"prefix": command, "format": "json"})
}

// askDaemon sends a command to the admin socket of a daemon on this host (src/common/admin_socket.cc).
func (a *Agent) askDaemon(ctx context.Context, daemon string, command map[string]any) ([]byte, error) {
	request, err := json.Marshal(command)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	conn, err := a.dial(ctx, "unix", filepath.Join("/", a.Root, "run/ceph/ceph-"+daemon+".asok"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(append(request, 0)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	response := make([]byte, min(size, maxResponse))
	_, err = io.ReadFull(conn, response)
	return response, err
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

// reportMonitor adds the last observation of this host's monitor, and its part in a rebuild.
func (a *Agent) reportMonitor(c *spec.Config, status *api.ServiceStatus) {
	if !a.InImage || c == nil || c.Ceph == nil {
		return
	}
	a.seen.mu.Lock()
	defer a.seen.mu.Unlock()
	m := a.seen.monitor
	status.Monitor = &api.MonitorStatus{
		Eligible: a.Controller || c.Ceph.Monitor, HasOSDs: a.seen.recorded || a.seen.adoptable,
		Exists: m.exists, Running: m.running, InQuorum: m.inQuorum, Stalled: m.stalled(a.Now()),
		Map: m.names, Epoch: m.epoch, UnreadableDisks: a.seen.unreadable,
	}
	a.seen.rebuild.report(a.Placement().Rebuild, status)
}
