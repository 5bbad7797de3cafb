package fault

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

func TestServiceGroups(t *testing.T) {
	plain := &spec.Service{}
	standby := &spec.Service{Standby: 1}
	for want, g := range map[string]*api.ServiceGroup{
		"":                             {Spec: standby, State: api.InstanceStopped, Stopped: true},
		"service-alone major":          {Spec: standby, State: api.Up},
		"service-group-degraded minor": {Spec: plain, State: api.Degraded},
		"service-group-degraded major": {Spec: plain, State: api.Degraded, Instances: []api.ServiceInstance{{}}},
		"service-group-down critical service-group-start-failed minor": {
			Spec: standby, State: api.Down, Failures: []api.InstanceFailure{{AtStart: true}},
		},
	} {
		g.Name = "db"
		var got []string
		for _, c := range (&Facts{Groups: []*api.ServiceGroup{g}}).Conditions()[Scope{fromRecords, "site/service"}] {
			scenario.SawAlarm(t, c.Kind)
			got = append(got, c.Kind, string(c.Severity))
			if c.Next != "roost service show db" {
				t.Errorf("%s suggests %q", c.Kind, c.Next)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
