package command

import (
	"testing"

	"roost/appliance/api"
)

func TestIncompleteWorkloadsFail(t *testing.T) {
	for _, vms := range []api.WorkloadSource{
		{Kind: api.WorkloadVM, Error: "MariaDB is down"}, {Kind: api.WorkloadVM, Truncated: true},
	} {
		sources := []api.WorkloadSource{vms, {Kind: api.WorkloadPod}}
		for kind, complete := range map[string]bool{"": false, api.WorkloadVM: false, api.WorkloadPod: true} {
			if err := checkSources(sources, kind); (err == nil) != complete {
				t.Errorf("%+v, kind %q: %v", vms, kind, err)
			}
		}
	}
}
