package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

var (
	ErrJustStopped = errors.New("has just stopped; waiting 30 seconds to verify that other disks have all of its data")
	ErrLastCopy    = errors.New("may have the only copy of some data")
)

// CheckLastCopy returns nil if all data has a complete replica on other OSDs than these, which must have stopped.
func (c *Client) CheckLastCopy(ctx context.Context, state *Status, now time.Time, osds ...PlacedOSD) error {
	for _, o := range osds {
		if o.Up == 1 || state.JustStopped(o, now) {
			return fmt.Errorf("OSD %d %w", o.ID, ErrJustStopped)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	var groups groupSummary
	if err := c.AsBootstrap().query(ctx, &groups, "pg", "stat"); err != nil {
		return err
	}
	if missing := groups.missing(); missing != "" {
		return fmt.Errorf("%w, because %s", ErrLastCopy, missing)
	}
	return nil
}

// groupSummary is the output of ceph pg stat (PGMapDigest::print_oneline_summary in src/mon/PGMap.cc).
type groupSummary struct {
	Ready   bool `json:"pg_ready"` // every PG has reported since the manager started
	Summary struct {
		States []struct {
			Name  string `json:"name"`
			Count int    `json:"num"`
		} `json:"num_pg_by_state"`
		Unfound int `json:"unfound_objects"`
	} `json:"pg_summary"`
}

// UnsafeStates are those of a placement group that may have no complete replica on the OSDs that are up.
var UnsafeStates = []string{
	"down", "incomplete", "stale", "unknown", "peering", "creating", "recovery_unfound", "backfill_unfound",
}

// missing describes data that may have no complete replica on the remaining disks; empty if there is none. Placement
// groups in an unknown state count as missing.
func (g *groupSummary) missing() string {
	var reasons []string
	if !g.Ready {
		reasons = append(reasons, "not all placement groups have reported to the Ceph manager yet")
	}
	for _, s := range g.Summary.States {
		if InState(s.Name, UnsafeStates...) {
			reasons = append(reasons, fmt.Sprintf("%d placement groups are %s", s.Count, s.Name))
		}
	}
	if g.Summary.Unfound > 0 {
		reasons = append(reasons, fmt.Sprintf("%d objects are unfound", g.Summary.Unfound))
	}
	return strings.Join(reasons, " and ")
}

// SafeToDestroy reports whether the OSDs have no data that the cluster needs for its full number of replicas.
func (c *Client) SafeToDestroy(ctx context.Context, osds ...PlacedOSD) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	var result struct {
		Safe []int `json:"safe_to_destroy"`
	}
	err := c.AsBootstrap().query(ctx, &result, append([]string{"osd", "safe-to-destroy"}, IDs(osds)...)...)
	return err == nil && len(result.Safe) == len(osds), err
}
