package service

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"roost/appliance/api"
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

	placement atomic.Pointer[api.Placement]
}

// Stored returns the placement that a host has stored, or else the one that its assignment implies.
func Stored(read func(name string) ([]byte, error), a *api.Assignment) (*api.Placement, error) {
	p := &api.Placement{}
	found, err := durable.ReadJSON(read, placementFile, p)
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot read %s: %w", placementFile, err)
	case found:
		return p, nil
	case a.HoldsComponents():
		return api.FirstPlacement(a.Host, a.Name, a.Controllers), nil
	}
	return api.FirstPlacement("", "", a.Controllers), nil
}

// Load reads the stored placement.
func (a *Agent) Load(assignment *api.Assignment) error {
	p, err := Stored(a.Files.Read, assignment)
	a.placement.Store(p)
	return err
}

// Placement returns the current placement, which must not be modified.
func (a *Agent) Placement() *api.Placement { return a.placement.Load() }

// Report adds the revision of the stored placement.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	r.Placement, r.Supports = a.Placement().Revision, append(r.Supports, api.Placements)
	return nil
}

// Apply stores a new placement before any component acts on it.
func (a *Agent) Apply(_ context.Context, orders *api.Orders) error {
	if orders.Placement == nil {
		return nil
	}
	b, err := json.Marshal(orders.Placement)
	if err == nil {
		err = a.Files.Write(placementFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", placementFile, err)
	}
	a.Changed(a.placement.Swap(orders.Placement), orders.Placement)
	return nil
}
