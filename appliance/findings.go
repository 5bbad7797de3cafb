package appliance

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/probe"
	"roost/appliance/linux"
)

// findings looks for failed units and for disks that need attention, at most twice a minute.
type findings struct {
	root   string
	failed func(context.Context) ([]string, error) // units

	mu   sync.Mutex // guards the fields below
	last []api.Finding
	at   time.Time
}

// list returns what was found. What cannot be read is left out: nothing depends on it.
func (f *findings) list(ctx context.Context, now time.Time) []api.Finding {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.at.IsZero() && now.Sub(f.at) < 30*time.Second {
		return f.last
	}
	f.at, f.last = now, nil
	units, _ := f.failed(ctx)
	for _, unit := range units {
		f.last = append(f.last, api.Finding{Kind: api.UnitFinding, Name: unit, Problem: "it failed"})
	}
	for _, t := range probe.Troubles(f.root) {
		f.last = append(f.last, troubled("/dev/"+t.Device, t.Problem))
	}
	if space, err := probe.SpaceOf(filepath.Join(f.root, linux.StateDir)); err == nil {
		f.last = append(f.last, fullness(space.Available, space.Blocks)...)
	}
	return f.last
}

// fullness returns a finding if less than a tenth of the state partition is free. Its text is the same for a while,
// because each change is stored.
func fullness(free, all uint64) []api.Finding {
	if all == 0 || free*10 >= all {
		return nil
	}
	percent := 95
	if free*20 >= all {
		percent = 90
	}
	return []api.Finding{troubled("/var", fmt.Sprintf("more than %d %% of it is used", percent))}
}

func troubled(disk, problem string) api.Finding {
	return api.Finding{Kind: api.DiskFinding, Name: disk, Problem: problem}
}
