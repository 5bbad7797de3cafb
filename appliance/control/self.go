package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

// self looks at how this controller keeps the site's store. Every controller does so: what it finds is in memory at
// once, and the host's daemon reports what concerns this host.
type self struct {
	control *Control

	mu       sync.Mutex // guards the fields below
	epoch    int64
	takeover []time.Time // the last ones
	saves    []saves     // the last ones, the oldest first
	have     map[string]api.Severity
	kinds    *fault.Kinds // as the site and this host judge them
	revision int64        // of the store, at which they were read
}

// saves is how often changes were saved until a moment, by the seconds that it took at most.
type saves struct {
	at time.Time
	by map[float64]uint64
}

const (
	lookEvery = time.Second

	manyTakeovers = 4 // within takeoverTime
	takeoverTime  = 15 * time.Minute

	savesEvery = time.Minute
	savesKept  = 6
)

// Ensure looks once.
func (s *self) Ensure(ctx context.Context) error {
	c, now := s.control, time.Now()
	active, err := c.store.Active(ctx)
	epoch := int64(0)
	if c.config.membership != nil && active != nil {
		epoch = active.Epoch
	}
	leaderless := c.leaderless(ctx)
	c.server.Observe(leaderless == "")
	if leaderless == "" && !c.store.Leads() {
		c.before.follow(now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	kinds, revision := s.kinds, s.revision
	unread := c.store.Recall(ctx, func(tx *store.Tx) error {
		if tx.Revision() != revision {
			kinds, revision = fault.ReadKinds(tx), tx.Revision()
		}
		return nil
	})
	if unread == nil {
		s.kinds, s.revision = kinds, revision
		c.faults.Learn(kinds)
	}
	site := s.site(leaderless, epoch, now)
	own := s.own(c.store.Used(), s.slowest(now))
	c.faults.Keep(slices.Concat(site, own))
	if !c.store.Leads() { // the active one raises these itself
		own = append(own, s.kinds.RefusedBy(c.config.Self, c.server.Refused())...)
	}
	c.found.Store(&own)
	return err
}

// site returns what is wrong with the site's controllers together: why none of them is active, if that is so, and how
// often that changed. The epoch is 0 where there is one controller.
func (s *self) site(leaderless string, epoch int64, now time.Time) (wrong []api.Condition) {
	if leaderless != "" {
		lost := s.kinds.Condition(fault.QuorumLost, "site", nil, leaderless)
		lost.Next += " # then switch on a controller that is off"
		wrong = append(wrong, lost)
	}
	if s.tookOver(epoch, now) {
		wrong = append(wrong, s.kinds.Condition("store-unsteady", "site", nil,
			fmt.Sprintf("the active controller changed %d times within 15 minutes", manyTakeovers)))
	}
	return wrong
}

// own returns what is wrong with the store on this host: used in percent of its limit, and the seconds of its slowest
// changes.
func (s *self) own(used, slowest float64) (wrong []api.Condition) {
	host := s.control.config.Self
	for _, m := range []struct {
		kind  string
		value float64
		text  string
	}{
		{"store-full", used, fmt.Sprintf("the site's store uses %.0f %% of its limit", used)},
		{"store-slow", slowest, fmt.Sprintf("one in a hundred changes takes over %.2g s to save", slowest)},
	} {
		c, is := s.kinds.Measure(
			m.kind, "host/"+host.ID, map[string]string{"HOST": host.Name}, m.value, s.have[m.kind],
			host.Name+": "+m.text,
		)
		if s.have[m.kind] = c.Severity; is {
			wrong = append(wrong, c)
		}
	}
	return wrong
}

// slowest returns the seconds that the slowest hundredth of the last minutes' changes takes at least; 0 if that is not
// known.
func (s *self) slowest(now time.Time) float64 {
	if len(s.saves) == 0 || now.Sub(s.saves[len(s.saves)-1].at) >= savesEvery {
		by, err := s.control.store.FsyncHistogram()
		if err != nil {
			s.control.config.Log.Warn("cannot tell whether the store is slow", "error", err)
			return 0
		}
		s.saves = append(s.saves[max(0, len(s.saves)-savesKept+1):], saves{now, by})
	}
	return slowest(s.saves[0].by, s.saves[len(s.saves)-1].by)
}

// tookOver notes the present epoch, and reports whether there were many of them lately.
func (s *self) tookOver(epoch int64, now time.Time) bool {
	if s.epoch != 0 && epoch > s.epoch {
		for range min(epoch-s.epoch, manyTakeovers) {
			s.takeover = append(s.takeover, now)
		}
		s.takeover = s.takeover[max(0, len(s.takeover)-manyTakeovers):]
	}
	s.epoch = epoch
	return len(s.takeover) == manyTakeovers && now.Sub(s.takeover[0]) <= takeoverTime
}

// slowest returns the seconds that one in a hundred saves took at least, between two moments; 0 if there were none.
func slowest(before, after map[float64]uint64) float64 {
	all, below := after[math.Inf(1)]-before[math.Inf(1)], 0.0
	for _, bound := range slices.Sorted(maps.Keys(after)) {
		if 100*(after[bound]-before[bound]) >= 99*all {
			break
		}
		below = bound
	}
	return below
}

// leaderless returns why nothing can be changed, from any controller; empty if it can. It needs no majority.
func (c *Control) leaderless(ctx context.Context) string {
	err := c.store.Refer(ctx)
	var p *api.Problem
	if err == nil || errors.As(err, &p) && p.Controller != "" {
		return ""
	}
	missing, err := c.quorum.Missing(ctx)
	if err != nil || len(missing) == 0 {
		return "no controller is active"
	}
	return strings.Join(missing, " and ") + " cannot be reached, so no controller can be active"
}

// damaged returns what is wrong with a controller that cannot read its copy of the store.
func damaged(a *api.Assignment, err error) []api.Condition {
	return []api.Condition{fault.NewCondition(
		"store-damaged", "host/"+a.Host, map[string]string{"HOST": a.Name}, a.Name+": "+err.Error(),
	)}
}
