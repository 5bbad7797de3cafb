package component

import (
	"fmt"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Reporter is a component whose state the service manager needs.
type Reporter interface {
	// Report adds the last observed state. It is called for every heartbeat, also if the component is not configured
	// (config may be nil), so it must not run programs or wait.
	Report(config *spec.Config, status *api.ServiceStatus)
}

// Report adds the state of all components.
func (a *Agent) Report(status *api.ServiceStatus) {
	config, _ := a.current()
	status.SecretsStep = a.secretsStep(config)
	for _, c := range a.Components {
		if r, ok := c.(Reporter); ok {
			r.Report(config, status)
		}
	}
}

// AwaitPlacement suspends all steps until the next call of Place, because the stored placement is unreadable. Without
// it, a component could stop the services of a role that the host still has.
func (a *Agent) AwaitPlacement(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unplaced = fmt.Errorf("waiting for the site to send the placement again: %w", cause)
}

func (a *Agent) placementError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unplaced
}

// Place runs the steps again if a new placement can affect them. Steps in progress are canceled. A change of this
// host's own roles counts as a planned start.
func (a *Agent) Place(before, after *api.Placement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	suspended := a.unplaced != nil
	a.unplaced = nil
	if !suspended && reflect.DeepEqual(viewOf(before, a.ID), viewOf(after, a.ID)) {
		return
	}
	if a.config != nil && (suspended || rolesDiffer(before, after, a.ID)) {
		planned := *a.config // a start is identified by its configuration
		a.config = &planned
	}
	a.interrupt()
}

// Restart runs the steps again as a planned start, because something else that they depend on has changed.
func (a *Agent) Restart() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.config != nil {
		a.config = new(*a.config) // a start is identified by its configuration
	}
	a.interrupt()
}

// viewOf returns the parts of a placement that a host acts on. Only hosts with a role can coordinate.
func viewOf(p *api.Placement, host string) *api.Placement {
	view := *p
	view.Revision = 0
	view.Storage = nil
	if own := p.Storage.On(host); own != nil {
		view.Storage = api.Instances{*own}
	}
	if p.Repair != nil && p.Repair.Host != host {
		view.Repair = nil
	}
	if !slices.ContainsFunc(p.Roles(), func(role *api.Instances) bool { return role.Has(host) }) {
		view.Active = ""
		view.Isolations = nil
		view.Accounts = nil
		if own := p.Isolation(host); own != nil {
			view.Isolations = []api.Isolation{*own}
		}
	}
	return &view
}

// rolesDiffer reports whether a host gains or loses a role, or one of its roles moves, or gains or loses its only
// peer, or OpenStack spreads or is restored, or Ceph's version or the stage of its upgrade changes, or a rotation of
// secrets advances, or a reserve of memory changes.
func rolesDiffer(before, after *api.Placement, host string) bool {
	if (before.Cloud == nil) != (after.Cloud == nil) || before.Cloud.HasVolume() != after.Cloud.HasVolume() ||
		before.Databases.Restore != after.Databases.Restore || before.Databases.Restored != after.Databases.Restored ||
		before.Ceph.Series != after.Ceph.Series || before.Ceph.Stage != after.Ceph.Stage ||
		before.Secrets.Rotation.Step() != after.Secrets.Rotation.Step() ||
		before.AutoOSDMemory != after.AutoOSDMemory || before.AutoMemoryOverhead != after.AutoMemoryOverhead ||
		before.CapOSDMemory != after.CapOSDMemory {
		return true
	}
	next := after.Roles()
	for i, role := range before.Roles() {
		old := role.On(host)
		now := next[i].On(host)
		if (old == nil) != (now == nil) ||
			old != nil && (old.State != now.State || old.Address != now.Address ||
				(len(*role) == 1) != (len(*next[i]) == 1)) {
			return true
		}
	}
	return false
}
