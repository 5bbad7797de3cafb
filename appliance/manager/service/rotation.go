package service

import (
	"context"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Rotations replaces the secrets of the components. The placement has the stage, and each host reports when all its
// components are ready in it. A rotation never skips a host, and cannot be canceled. All fields are required.
//
// Every host restarts once. That replaces all processes with a secret in memory, including pods, QEMU and the kernel's
// Ceph clients, and reuses the checks and migrations of a planned restart.
type Rotations struct {
	Manager *Manager
	// Generate stores a generation of a component's secrets.
	Generate func(tx *store.Tx, component string, generation int) error
	// Restart requests a planned restart of the host with an ID.
	Restart func(ctx context.Context, by store.Actor, host string) error
	// Backup creates a backup of the site.
	Backup func(ctx context.Context, reason string) error
	// Remaining returns the secrets outside the components, which a rotation cannot replace.
	Remaining func(*store.Tx) []api.RemainingSecret
}

// Status returns the state of the secrets, and the plan for all components unless a rotation is in progress.
func (r *Rotations) Status(ctx context.Context) (out *api.SecretsStatus, err error) {
	err = r.Manager.config.Store.View(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx)
		f := r.Manager.facts(tx)
		components := f.components()
		if p.Secrets.Rotation.Active() {
			components = p.Secrets.Rotation.Components
		}
		out = r.describe(tx, p, f, components)
		return nil
	})
	return out, err
}

func (r *Rotations) describe(tx *store.Tx, p *api.Placement, f *facts, components []string) *api.SecretsStatus {
	out := planRotation(f, components)
	out.Secrets = p.Secrets
	out.Remaining = append(out.Remaining, r.Remaining(tx)...)
	if p.Secrets.Rotation.Active() {
		out.Waiting = rotationWait(p, f)
		return out
	}
	out.Blockers = rotationBlockers(p, f)
	if u := store.Updates().Last(tx); u != nil && u.State != api.Done {
		out.Blockers = append(out.Blockers, "an update is in progress; see roost update status")
	}
	return out
}

// Start begins a rotation, or only plans it.
func (r *Rotations) Start(
	ctx context.Context, by store.Actor, want *api.SecretRotationRequest,
) (out *api.SecretsStatus, err error) {
	start := func(tx *store.Tx) (err error) { out, err = r.start(tx, by, want); return err }
	if want.DryRun {
		err = r.Manager.config.Store.View(ctx, start)
	} else {
		_, err = r.Manager.config.Store.Update(ctx, start)
	}
	return out, err
}

func (r *Rotations) start(tx *store.Tx, by store.Actor, want *api.SecretRotationRequest) (*api.SecretsStatus, error) {
	p := store.Placement(tx).Clone()
	f := r.Manager.facts(tx)
	if p.Secrets.Rotation.Active() {
		return nil, api.Conflict.Errorf("cannot rotate secrets: a rotation is in progress; see roost site secrets")
	}
	components := f.components()
	for _, name := range want.Components {
		if len(components) > 0 && !slices.Contains(components, name) { // without any, the plan has a blocker
			return nil, api.Invalid.Errorf("cannot rotate the secrets of %.40q: the site's components are %q",
				name, components)
		}
	}
	if len(components) > 0 && len(want.Components) > 0 {
		components = slices.Compact(slices.Sorted(slices.Values(want.Components)))
	}
	out := r.describe(tx, p, f, components)
	if want.DryRun {
		return out, nil
	}
	if len(out.Blockers) > 0 {
		return nil, api.Conflict.Errorf("cannot rotate secrets: %s", out.Blockers[0])
	}
	generations := map[string]int{}
	maps.Copy(generations, p.Secrets.Generations)
	for _, name := range components {
		generations[name]++
		if err := r.Generate(tx, name, generations[name]); err != nil {
			return nil, err
		}
	}
	p.Secrets.Generations = generations
	p.Secrets.Rotation = api.SecretRotation{
		ID: tx.NextID(), Components: components, Stage: api.SecretsDistributing, By: by.Name,
		Started: f.Now, Since: f.Now,
	}
	store.Placements().Put(tx, p)
	tx.Audit(by, "rotate secrets", "site", strings.Join(components, ", "))
	out.Secrets = p.Secrets
	return out, nil
}

// Dismiss records that the lost hosts have exposed no secrets.
func (r *Rotations) Dismiss(ctx context.Context, by store.Actor) (*api.SecretsStatus, error) {
	err := r.Manager.change(ctx, func(tx *store.Tx) bool {
		p := store.Placement(tx).Clone()
		if len(p.Secrets.Exposures) == 0 {
			return false
		}
		for _, e := range p.Secrets.Exposures {
			tx.Audit(by, "dismiss exposure of secrets", "site", "host "+e.Name)
		}
		p.Secrets.Exposures = nil
		store.Placements().Put(tx, p)
		return true
	})
	if err != nil {
		return nil, err
	}
	return r.Status(ctx)
}

// Ensure takes the next step of a rotation, if one is due.
func (r *Rotations) Ensure(ctx context.Context) error {
	var restart string
	var entered api.State
	err := r.Manager.change(ctx, func(tx *store.Tx) bool {
		before := store.Placement(tx)
		restart = ""
		entered = ""
		if !before.Secrets.Rotation.Active() {
			return false
		}
		p := before.Clone()
		f := r.Manager.facts(tx)
		change := stepRotation(p, f)
		if change == "" {
			restart = dueRestart(p, f)
			return false
		}
		if stage := p.Secrets.Rotation.Stage; stage != before.Secrets.Rotation.Stage {
			entered = stage
		}
		store.Placements().Put(tx, p)
		tx.Audit(actor(), "continue rotation of secrets", "site", change)
		return true
	})
	switch {
	case err != nil:
		return err
	case restart != "":
		return r.Restart(ctx, actor(), restart)
	case entered == api.SecretsRestarting: // earlier backups will not open the encrypted disks
		return r.Backup(ctx, "during a rotation of secrets")
	case entered == api.Done:
		return r.Backup(ctx, "after a rotation of secrets")
	}
	return nil
}
