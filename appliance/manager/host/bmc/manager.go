// Package bmc controls the power of hosts, and reads their sensors, through baseboard management controllers.
//
// [Manager] runs on the controllers, and uses Redfish or IPMI 2.0 over the network. [Agent] runs on a host that has an
// in-band interface: it creates an account on request, and reads the sensors until the site does.
//
// Promises: no command is sent before the BMC has identified itself as that of the host; only a power state that was
// read back counts, never a status code; a password goes only to the pinned certificate, and no route returns it; a
// refused password is retried at growing intervals; a power action never waits for a sensor poll.
//
// Rejected: Redfish sessions (leaked ones lock a BMC); restart commands (vendors disagree on them, and they cannot be
// read back); readings in the store (a write for each host every two minutes); virtual media (the site has a boot
// server); gofish (one property of an unexpected type makes a system unreadable, and so prevents its fence).
package bmc

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	Self  string // host ID of this controller; empty on a seed
	// Allow checks an address before connecting to it. The default allows any address of another machine.
	Allow func(netip.Addr) error
	// Blockers returns the reasons not to cut the power of a host. off reports the hosts that were powered off.
	Blockers func(tx *store.Tx, h *api.Host, off func(*api.Host) bool) []api.Blocker
	// Event appends a message to the site's event log.
	Event func(tx *store.Tx, host string, message *api.Message)
	Log   *slog.Logger
}

// Manager uses the BMCs of a site.
type Manager struct {
	config   Config
	readBack time.Duration // pause between two readings of the power state
	due      chan string   // IDs of hosts to poll out of turn

	mu      sync.Mutex // guards the fields below, and the mutable fields of each hostState
	hosts   map[string]*hostState
	standby map[string]standbyCheck // checks by ID of the BMC record
}

// hostState is what the active controller keeps in memory for a host.
type hostState struct {
	busy     chan struct{}       // holds a value during an action
	requests chan string         // IDs of requests for an account, to the agent
	accounts chan *api.BMCReport // the agent's answers
	attempt  string              // identifies the last automatic action; guarded by busy

	stopPoll *context.CancelFunc // nil unless a poll is running
	sensors  *api.Sensors        // last reading, or nil; it is replaced, never modified
}

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{config: config, readBack: time.Second, due: make(chan string, 16), hosts: map[string]*hostState{}}
}

func records() store.Table[api.BMC]  { return store.TableOf[api.BMC]("bmc") }
func passwords() store.Table[secret] { return store.TableOf[secret]("bmc-password") }

type secret struct {
	Password string `json:"password"`
}

// Of returns the record of a host's BMC from the table cache, or nil. It is shared, and must not be modified.
func Of(tx *store.Tx, host string) *api.BMC {
	all := records().Scan(tx)
	i, found := slices.BinarySearchFunc(all, host, func(b *api.BMC, id string) int {
		return strings.Compare(b.Host, id)
	})
	if !found {
		return nil
	}
	return all[i]
}

// Usable reports whether the site may switch a host on its own: the host has a BMC whose last check showed no wrong
// identity or certificate, and it is not being reinstalled. A refused password is worth another attempt.
func (m *Manager) Usable(tx *store.Tx, host string) bool {
	b := Of(tx, host)
	if b == nil || !b.Usable() && b.State != api.BMCDenied {
		return false
	}
	h := store.Hosts().Peek(tx, host)
	if h == nil || !b.OffSince.IsZero() && b.OffBoot == h.BootID && h.LastSeen.After(b.OffSince) {
		return false // it may be lying; the next checks decide
	}
	return !h.Reinstalling(tx.Now())
}

// PoweredOffByOperator reports whether an operator has powered off or shut down the last boot of a host.
func (m *Manager) PoweredOffByOperator(tx *store.Tx, host string) bool {
	h := store.Hosts().Peek(tx, host)
	return h != nil && switchedOff(Of(tx, host), h)
}

func switchedOff(b *api.BMC, h *api.Host) bool {
	return h.Restart != nil && h.Restart.Off || wasCut(b, h)
}

// wasCut reports whether an operator has ended the host's last boot through the BMC.
func wasCut(b *api.BMC, h *api.Host) bool { return b != nil && b.OffBy != "" && b.OffBoot == h.BootID }

func (m *Manager) state(host string) *hostState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hosts[host] == nil {
		m.hosts[host] = &hostState{
			busy: make(chan struct{}, 1), requests: make(chan string), accounts: make(chan *api.BMCReport, 1),
		}
	}
	return m.hosts[host]
}

// acquire waits for the other actions on a host, and cancels its poll.
func (m *Manager) acquire(ctx context.Context, host string) (release func(), err error) {
	s := m.state(host)
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.interrupt()
	return func() {
		<-s.busy
		select {
		case m.due <- host:
		default: // the next round polls it
		}
	}, nil
}

// target is all that is needed to connect to the BMC of a host.
type target struct {
	host     *api.Host
	bmc      *api.BMC // nil if none is registered
	password string
	own      identity
	others   []identity
	fence    string // ID of the host's fence, if any
	now      time.Time
}

func targetOf(tx *store.Tx, h *api.Host) *target {
	t := &target{host: h, bmc: records().Get(tx, h.ID), now: tx.Now()}
	if s := passwords().Get(tx, h.ID); s != nil {
		t.password = s.Password
	}
	if f := store.Fences().Get(tx, h.ID); f != nil {
		t.fence = f.ID
	}
	t.own, t.others = identities(tx, h)
	return t
}

// find returns the target for a name or an ID.
func (m *Manager) find(ctx context.Context, ref string) (t *target, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		if err == nil {
			t = targetOf(tx, h)
		}
		return err
	})
	return t, err
}

func unregistered(h *api.Host) string {
	return "no BMC is registered; add it with roost host bmc " + h.Name
}
