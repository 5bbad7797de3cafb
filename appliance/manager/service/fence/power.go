package fence

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Power switches hosts through their BMCs, after an identity check.
type Power interface {
	// PowerOff returns nil only after it has read the host's state back as off.
	PowerOff(ctx context.Context, host string) error
	PowerOn(ctx context.Context, host string) error
	Reset(ctx context.Context, host string) error
}

// BMCs reads the records of BMCs.
type BMCs interface {
	Usable(tx *store.Tx, host string) bool
	PoweredOffByOperator(tx *store.Tx, host string) bool
	LastEvents(tx *store.Tx, host string) []string
}

const (
	powerRetry = 30 * time.Second
	// blocklistWait is how long a host stays off while Ceph does not blocklist it. Ceph may need it for its quorum.
	blocklistWait = 2 * time.Minute
)

// powerState is the result of the power actions for one fence.
type powerState struct {
	fence   string // its ID
	busy    bool
	off, on bool // the action has succeeded
	ended   time.Time
	failure string
}

func (p powerState) of(f *api.Fence) powerState {
	if p.fence != f.ID {
		return powerState{fence: f.ID}
	}
	return p
}

// mayPowerOff reports whether the present facts justify a power-off. Each attempt depends on it.
func (s *site) mayPowerOff(h *host, g *api.Guard, f *api.Fence) bool {
	switch {
	case !h.bmc || g == nil:
		return false
	case f.Forced && s.whyNeeded(h) == "":
		return true
	case !g.Silent:
		return s.isPartialDue(h)
	}
	return !h.missed.IsZero() && s.unexcused(h, g) >= s.config.SilenceLimit() && !s.mayBeBooting(h)
}

// nextPowerAction returns the host to power off or on now, or nil. Power-offs go one at a time, and in turns, so
// that BMCs that hang do not starve one that works.
func (s *site) nextPowerAction() (h *host, on bool) {
	var off *host
	busy := false
	for _, id := range s.ids {
		h := s.hosts[id]
		if h.fence == nil || !h.fence.PowerOff {
			continue
		}
		switch p := h.power.of(h.fence); {
		case p.busy:
			busy = busy || !h.fence.IsProven()
		case p.on || p.failure != "" && s.now.Sub(p.ended) < powerRetry:
		case h.fence.IsCleared(), h.fence.IsProven() && s.date.Sub(h.fence.Since).Abs() >= blocklistWait:
			return h, true
		case !p.off && !h.fence.IsProven() && s.mayPowerOff(h, h.guard, h.fence):
			if off == nil || p.ended.Before(off.power.of(off.fence).ended) {
				off = h
			}
		}
	}
	if busy {
		return nil, false
	}
	return off, false
}

// switchPower starts the next power action.
func (m *Manager) switchPower(ctx context.Context, s *site) {
	h, on := s.nextPowerAction()
	if h == nil {
		return
	}
	h.power = h.power.of(h.fence)
	h.power.busy = true
	act := m.config.Power.PowerOff
	if on {
		act = m.config.Power.PowerOn
	}
	m.actions.Go(func() {
		err := act(ctx, h.ID)
		result := powerState{fence: h.fence.ID, on: on && err == nil, off: !on && err == nil, ended: time.Now()}
		if err != nil {
			result.failure = err.Error()
		}
		m.config.Log.Info("power action of a fence", "host", h.Name, "on", on, "error", err)
		m.mu.Lock()
		defer m.mu.Unlock()
		h.power = result
	})
}
