package controlplane

import (
	"context"
	"os"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// Stop reports the effects of a restart of the controller. A schema migration is a reason to wait: MariaDB cannot roll
// it back, so an interrupted one may need manual repair.
func (a *Agent) Stop(ctx context.Context, _ *spec.Config) (api.RestartImpact, error) {
	out := api.RestartImpact{Stops: []string{"OpenStack's APIs and dashboard"}}
	if a.CurrentPlacement().Cloud.FailsOver() {
		out.Stops = nil // its service group reports that
	}
	for _, x := range deployment.AllProjects() {
		for _, s := range x.Schemas {
			unit := syncOf(s)
			if _, err := os.Stat(filepath.Join("/", a.Root, deployment.UnitDir, unit)); err != nil {
				continue
			}
			state, err := a.Machine.UnitState(ctx, unit)
			if err != nil {
				return api.RestartImpact{}, err
			}
			if state == "activating" {
				out.Wait = append(out.Wait, "database "+s.Name+" is being migrated to a new release")
			}
		}
	}
	return out, nil
}
