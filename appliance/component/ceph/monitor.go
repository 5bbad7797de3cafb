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

// WatchMonitor keeps the observations of [Host.Report] current until ctx is canceled.
func (h *Host) WatchMonitor(ctx context.Context) error {
	for sleep.Aligned(ctx, watchInterval) {
		h.Observe(ctx)
	}
	return nil
}

// Observe updates the observations of [Host.Report].
func (h *Host) Observe(ctx context.Context) {
	h.observeMonitor(ctx)
	records, err := h.records()
	if err != nil {
		return // the steps report it
	}
	h.seen.mu.Lock()
	defer h.seen.mu.Unlock()
	h.seen.recorded = false
	for _, o := range records {
		h.seen.recorded = h.seen.recorded || o.Created
	}
}

// observeMonitor queries the monitor's admin socket, which answers without a quorum and costs no Python process.
func (h *Host) observeMonitor(ctx context.Context) monitorState {
	m := monitorState{since: h.Now()}
	if h.hasDatabase() {
		response, err := h.askMonitor(ctx, "mon_status")
		if ctx.Err() != nil {
			return h.lastMonitor()
		}
		if err == nil {
			m = parseMonitor(response)
		}
		m.exists, m.since = true, h.Now()
	}
	h.seen.mu.Lock()
	defer h.seen.mu.Unlock()
	last := h.seen.monitor
	if last.running == m.running && last.inQuorum == m.inQuorum && !last.since.IsZero() {
		m.since = last.since
	}
	m.hadQuorum = m.inQuorum || m.running && last.hadQuorum
	h.seen.monitor = m
	return m
}

func (h *Host) lastMonitor() monitorState {
	h.seen.mu.Lock()
	defer h.seen.mu.Unlock()
	return h.seen.monitor
}

// hasDatabase reports whether this host has a monitor's database. If in doubt it does, so that none is created.
func (h *Host) hasDatabase() bool {
	_, err := os.Stat(filepath.Join("/", h.Root, monitorDir(h.Node), "store.db"))
	return !os.IsNotExist(err)
}

func (h *Host) askMonitor(ctx context.Context, command string) ([]byte, error) {
	return h.askDaemon(ctx, "mon."+h.Node, map[string]any{"prefix": command, "format": "json"})
}

// askDaemon sends a command to the admin socket of a daemon on this host (src/common/admin_socket.cc).
func (h *Host) askDaemon(ctx context.Context, daemon string, command map[string]any) ([]byte, error) {
	request, err := json.Marshal(command)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	conn, err := h.dial(ctx, "unix", filepath.Join("/", h.Root, "run/ceph/ceph-"+daemon+".asok"))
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

func (h *Host) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if h.Dial != nil {
		return h.Dial(ctx, network, address)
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
func (h *Host) reportMonitor(c *spec.Config, status *api.ServiceStatus) {
	if !h.InImage || c == nil || c.Ceph == nil {
		return
	}
	h.seen.mu.Lock()
	defer h.seen.mu.Unlock()
	m := h.seen.monitor
	status.Monitor = &api.MonitorStatus{
		Eligible: h.Controller || c.Ceph.Monitor, HasOSDs: h.seen.recorded || h.seen.adoptable,
		Exists: m.exists, Running: m.running, InQuorum: m.inQuorum, Stalled: m.stalled(h.Now()),
		Map: m.names, Epoch: m.epoch, UnreadableDisks: h.seen.unreadable,
	}
	h.seen.rebuild.report(h.Placement().Rebuild, status)
}
