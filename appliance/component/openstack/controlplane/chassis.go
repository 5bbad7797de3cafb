package controlplane

import (
	"context"
	"slices"

	"roost/appliance/component/openstack/deployment"
)

// deregister deletes the chassis of the absent hosts that are not among done, and returns those that are now done. Once
// suffices: a host that is offline but still runs OVN would otherwise lose its ports again and again.
func (a *Agent) deregister(ctx context.Context, absent, done []string) (deleted []string, err error) {
	for _, name := range absent {
		if !slices.Contains(done, name) {
			if _, failure := a.Machine.Run(ctx, nil, "ovn-sbctl", "--timeout=5",
				"--db=unix:/"+deployment.OVNSocket("sb"),
				"--if-exists", "chassis-del", name); failure != nil {
				err = failure
				continue
			}
		}
		deleted = append(deleted, name)
	}
	return deleted, err
}
