package group

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestInstanceWaitsForDirectoriesOfNewHost(t *testing.T) {
	w := newWorld("a")
	w.want = &spec.Service{}
	w.nodes[0].Supports = append(w.nodes[0].Supports, api.DirectoryFeature+"/var/lib/db")
	for _, c := range []struct {
		awaitsData bool
		want       api.State
	}{{true, api.InstanceWaiting}, {false, api.InstanceActive}, {true, api.InstanceActive}} {
		w.awaitsData = c.awaitsData
		w.converge()
		if got := w.record.Instances[0].State; got != c.want {
			t.Errorf("%+v: it is %s", c, got)
		}
	}
}
