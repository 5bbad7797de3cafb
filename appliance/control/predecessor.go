package control

import (
	"context"
	"sync"
	"time"

	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// leaderGap classifies how long the site had no active controller before this one took over.
type leaderGap int

const (
	shortGap   leaderGap = iota // an election
	longGap                     // longer: there was no quorum
	sinceStart                  // this control plane has seen no active controller
)

const (
	maxElection  = 15 * time.Second
	maxReportGap = time.Minute // the active controller stores the hosts' last-seen times every 30 s
)

// predecessor tracks when a controller was last active.
type predecessor struct {
	mu         sync.Mutex // guards the fields below
	seen       time.Time  // zero: not since the start
	lastReport time.Time  // newest host report in the store at startup; zero once a controller was active
}

// read loads the time of the newest host report. Call it before the API accepts new reports.
func (p *predecessor) read(ctx context.Context, s *store.Store) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return s.LocalView(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.LastSeen.After(p.lastReport) {
				p.lastReport = h.LastSeen
			}
		}
		return nil
	})
}

// follow records that another controller is active.
func (p *predecessor) follow(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = now
	p.lastReport = time.Time{}
}

// take records that this controller becomes active, and returns what preceded that.
func (p *predecessor) take(now time.Time) (gap leaderGap, lastReport time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.seen.IsZero():
		gap = sinceStart
	case now.Sub(p.seen) > maxElection:
		gap = longGap
	}
	lastReport = p.lastReport
	p.seen = now
	p.lastReport = time.Time{}
	return gap, lastReport
}

// writeQuorumLost logs, once, a loss of quorum that ended when this controller started and became active. This
// controller has no such alarm in memory, and a controller that had one could not write it. The evidence is that no
// report was stored since lastReport.
func writeQuorumLost(ctx context.Context, s *store.Store, lastReport time.Time) error {
	active, err := s.Active(ctx)
	if err != nil || active == nil || lastReport.IsZero() {
		return err
	}
	if active.Since.Sub(lastReport) <= maxReportGap || len(s.Members(ctx)) < 2 {
		return nil
	}
	_, err = s.Update(ctx, func(tx *store.Tx) error {
		for _, r := range store.Records().Before(tx, "", "", 100) {
			if r.Action == fault.QuorumLost && r.Epoch == active.Epoch {
				return nil
			}
		}
		auditEpoch(tx, fault.QuorumLost, "site",
			"quorum is back; the site had none since about "+lastReport.UTC().Format(time.RFC3339), active.Epoch)
		return nil
	})
	return err
}
