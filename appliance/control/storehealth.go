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
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// storeHealth monitors the store on this controller. It runs on every controller. Its results are available in memory
// immediately, and the daemon reports those that concern this host.
type storeHealth struct {
	control *Control

	mu         sync.Mutex // guards the fields below
	epoch      int64
	failovers  []time.Time   // times of the most recent failovers
	fsyncs     []fsyncSample // the most recent samples, oldest first
	severities map[string]api.Severity
	kinds      *fault.Kinds // kinds with the site's and this host's threshold overrides
	revision   int64        // store revision at which kinds was read
}

// fsyncSample is etcd's cumulative histogram of fsync durations at one time.
type fsyncSample struct {
	at      time.Time
	buckets map[float64]uint64
}

const (
	checkInterval = time.Second

	flapThreshold = 4 // within flapWindow
	flapWindow    = 15 * time.Minute

	sampleInterval = time.Minute
	maxSamples     = 6
)

// Ensure runs one check.
func (s *storeHealth) Ensure(ctx context.Context) error {
	c := s.control
	now := time.Now()
	active, err := c.store.Active(ctx)
	epoch := int64(0)
	if c.config.membership != nil && active != nil {
		epoch = active.Epoch
	}
	leaderless := c.leaderless(ctx)
	c.server.Observe(leaderless == "")
	c.recovery.Observe(leaderless == "")
	if leaderless == "" && !c.store.IsLeader() {
		c.predecessor.follow(now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	kinds := s.kinds
	revision := s.revision
	readErr := c.store.LocalView(ctx, func(tx *store.Tx) error {
		if tx.Revision() != revision {
			kinds = fault.ReadKinds(tx)
			revision = tx.Revision()
		}
		return nil
	})
	if readErr == nil {
		s.kinds = kinds
		s.revision = revision
		c.faults.SetKinds(kinds)
	}
	usage, usageErr := c.store.Usage(ctx)
	if usageErr != nil { // the share is unknown
		usage.Bytes = 0
	}
	site := s.siteConditions(leaderless, epoch, now)
	own := s.hostConditions(100*float64(usage.Bytes)/float64(usage.Limit()), s.fsyncP99(now), memoryUsed())
	c.faults.Buffer(slices.Concat(site, own))
	if !c.store.IsLeader() { // the active controller raises these itself
		own = append(own, s.kinds.RefusedBy(c.config.Self, c.server.Refused())...)
	}
	c.storeConditions.Store(&own)
	return errors.Join(err, usageErr)
}

// siteConditions returns the conditions of the cluster: no active controller, or frequent failovers. The epoch is 0 on
// a site with one controller.
func (s *storeHealth) siteConditions(leaderless string, epoch int64, now time.Time) (conditions []api.Condition) {
	if leaderless != "" {
		lost := s.kinds.Condition(fault.QuorumLost, "site", nil, leaderless)
		lost.Next += " # then switch on a controller that is off; " +
			"if most are lost for good, run roost site recover-quorum"
		conditions = append(conditions, lost)
	}
	if s.flapping(epoch, now) {
		conditions = append(conditions, s.kinds.Condition("store-unsteady", "site", nil,
			fmt.Sprintf("the active controller changed %d times within 15 minutes", flapThreshold)))
	}
	return conditions
}

// hostConditions returns the conditions of the store on this host. used is the percentage of its limit in use,
// slowest the 99th percentile of the fsync duration in seconds, and memory the result of [memoryUsed].
func (s *storeHealth) hostConditions(used, slowest, memory float64) (conditions []api.Condition) {
	host := s.control.config.Self
	for _, m := range []struct {
		kind  string
		value float64
		text  string
	}{
		{"store-full", used, fmt.Sprintf("the site's store uses %.0f %% of its limit", used)},
		{"store-slow", slowest, fmt.Sprintf("one in a hundred changes takes over %.2g s to save", slowest)},
		{"control-plane-memory-high", memory, fmt.Sprintf("the control plane needs %.0f %% of its memory", memory)},
	} {
		c, exceeded := s.kinds.Measure(
			m.kind, "host/"+host.ID, map[string]string{"HOST": host.Name}, m.value, s.severities[m.kind],
			host.Name+": "+m.text,
		)
		s.severities[m.kind] = c.Severity
		if exceeded {
			conditions = append(conditions, c)
		}
	}
	return conditions
}

// fsyncP99 returns a lower bound for the 99th percentile of the fsync duration over the last minutes, in seconds. It
// returns 0 if that is unknown.
func (s *storeHealth) fsyncP99(now time.Time) float64 {
	if len(s.fsyncs) == 0 || now.Sub(s.fsyncs[len(s.fsyncs)-1].at) >= sampleInterval {
		buckets, err := s.control.store.FsyncHistogram()
		if err != nil {
			s.control.config.Log.Warn("cannot determine whether the store is slow", "error", err)
			return 0
		}
		s.fsyncs = append(s.fsyncs[max(0, len(s.fsyncs)-maxSamples+1):], fsyncSample{now, buckets})
	}
	return percentile99(s.fsyncs[0].buckets, s.fsyncs[len(s.fsyncs)-1].buckets)
}

// flapping records the current epoch, and reports whether it has changed too often recently.
func (s *storeHealth) flapping(epoch int64, now time.Time) bool {
	if s.epoch != 0 && epoch > s.epoch {
		for range min(epoch-s.epoch, flapThreshold) {
			s.failovers = append(s.failovers, now)
		}
		s.failovers = s.failovers[max(0, len(s.failovers)-flapThreshold):]
	}
	s.epoch = epoch
	return len(s.failovers) == flapThreshold && now.Sub(s.failovers[0]) <= flapWindow
}

// percentile99 returns a lower bound for the 99th percentile between two histograms, or 0 if there are no samples.
func percentile99(before, after map[float64]uint64) float64 {
	all := after[math.Inf(1)] - before[math.Inf(1)]
	below := 0.0
	for _, bound := range slices.Sorted(maps.Keys(after)) {
		if 100*(after[bound]-before[bound]) >= 99*all {
			break
		}
		below = bound
	}
	return below
}

// leaderless returns the reason why no controller is active, or "" if one is. It needs no quorum.
func (c *Control) leaderless(ctx context.Context) string {
	err := c.store.CheckLeader(ctx)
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

// damaged returns the condition for a controller that cannot read its copy of the store.
func damaged(a *api.Assignment, err error) []api.Condition {
	return []api.Condition{fault.NewCondition(
		"store-damaged", "host/"+a.Host, map[string]string{"HOST": a.Name}, a.Name+": "+err.Error(),
	)}
}
