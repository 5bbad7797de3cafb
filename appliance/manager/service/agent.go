package service

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/images/durable"
)

// placementFile stores the last placement that this host received.
const placementFile = "placement.json"

// Files stores small files durably; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// Agent stores the placement on a host.
type Agent struct {
	Files Files
	// Changed is called after a new placement was stored. It must return quickly.
	Changed func(before, after *api.Placement)

	current atomic.Pointer[record]
	loop    poll.Loop[progress, push]

	mu        sync.Mutex           // guards completed, and serializes changes of current
	completed map[string]api.State // see [progress]; replaced, never modified
}

// record is the content of placementFile.
type record struct {
	*api.Placement
	Epoch int64 `json:"epoch,omitempty"` // epoch of the controller that sent the placement
}

// Stored returns the placement that a host has stored, or else the one that its assignment implies.
func Stored(read func(name string) ([]byte, error), a *api.Assignment) (*api.Placement, error) {
	r, err := load(read, a)
	return r.Placement, err
}

func load(read func(name string) ([]byte, error), a *api.Assignment) (record, error) {
	r := record{Placement: &api.Placement{}}
	found, err := durable.ReadJSON(read, placementFile, &r)
	if found && err == nil && (r.Schema != 1 || r.Revision <= 0) {
		err = errors.New("it is not a placement")
	}
	switch {
	case err != nil:
		return record{}, fmt.Errorf("cannot read %s: %w", placementFile, err)
	case found:
		return r, nil
	case a.Personality.RunsControlPlane() && !a.Later:
		return record{Placement: api.FirstPlacement(a.Host, a.Name, a.Controllers)}, nil
	}
	return record{Placement: api.FirstPlacement("", "", a.Controllers)}, nil
}

// Load reads the stored placement. After an error the placement is empty, until the site sends it again.
func (a *Agent) Load(assignment *api.Assignment) error {
	r, err := load(a.Files.Read, assignment)
	r.Placement = cmp.Or(r.Placement, &api.Placement{Schema: 1})
	a.current.Store(&r)
	return err
}

// Placement returns the current placement, which must not be modified.
func (a *Agent) Placement() *api.Placement { return a.current.Load().Placement }

// EpochOf returns the epoch in which the host received a placement, or 0 if that is not the current one.
func (a *Agent) EpochOf(p *api.Placement) int64 {
	if r := a.current.Load(); r.Placement == p {
		return r.Epoch
	}
	return 0
}

// Report adds the revision of the stored placement.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	r.Placement = a.Placement().Revision
	return nil
}

// Apply stores a newer placement before any component acts on it. Revisions are comparable only within an epoch,
// because a restore can lower them.
func (a *Agent) Apply(_ context.Context, orders *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.current.Load()
	next := &record{orders.Placement, orders.Epoch}
	if next.Placement == nil || next.Epoch < last.Epoch || next.Epoch == last.Epoch && next.Revision <= last.Revision {
		return nil
	}
	b, err := json.Marshal(next)
	if err == nil {
		err = a.Files.Write(placementFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", placementFile, err)
	}
	a.current.Store(next)
	if next.Epoch != last.Epoch {
		a.loop.Wake() // its request may be open at a controller that has failed
	}
	a.Changed(last.Placement, next.Placement)
	return nil
}
