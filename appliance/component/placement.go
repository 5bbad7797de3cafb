package component

import (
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
	for _, c := range a.Components {
		if r, ok := c.(Reporter); ok {
			r.Report(config, status)
		}
	}
}

// Place runs the steps again for a new placement. Steps in progress are canceled. A change of this host's own roles
// counts as a planned start.
func (a *Agent) Place(before, after *api.Placement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.config != nil && rolesDiffer(before, after, a.ID) {
		planned := *a.config // a start is identified by its configuration
		a.config = &planned
	}
	a.interrupt()
}

// rolesDiffer reports whether a host gains or loses a role, or one of its roles gains or loses its only peer.
func rolesDiffer(before, after *api.Placement, host string) bool {
	next := after.Roles()
	for i, role := range before.Roles() {
		old, now := role.On(host), next[i].On(host)
		if (old == nil) != (now == nil) ||
			old != nil && (old.State != now.State || (len(*role) == 1) != (len(*next[i]) == 1)) {
			return true
		}
	}
	return false
}
