package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestStatusOfAGrowingSite(t *testing.T) {
	first := api.Instances{{Name: "a", State: api.Joined}}
	joining := api.Instance{Name: "b", State: api.Joining}
	wait := api.Service{
		Component: api.Ceph, State: api.Up, StopsWithout: []string{"a"}, Remedy: "Wait for Ceph", Next: "ceph status",
	}
	monitors := wait
	data := wait
	monitors.Title = "Ceph monitors"
	monitors.Reason = "one monitor"
	data.Title = "Data in Ceph"
	data.Reason = "one host"
	data.LosesDataWithout = []string{"a"}
	var out strings.Builder
	err := printServices(&out, &api.SiteServices{
		Services:   []api.Service{{Title: "Site API", State: api.Up}, monitors, data},
		Placement:  &api.Placement{Monitors: append(first, joining), Managers: first},
		Operations: []api.Operation{{Kind: "replicate", Subject: "volumes", Step: "move data", Progress: 40}},
	})
	const want = `
ROLE          HOSTS
Ceph monitor  a, b (joining)
Ceph manager  a

SERVICE        STATE  LOSS OF A HOST
Site API       up     survives the loss of any one
Ceph monitors  up     stops without a
Data in Ceph   up     stops and can lose data without a

OPERATION  SUBJECT  STEP       PROGRESS  BLOCKER
replicate  volumes  move data  40 %      -

Next steps:
- Wait for Ceph (one monitor; one host).
    ceph status
`
	if err != nil || out.String() != want {
		t.Errorf("got %v and\n%s", err, &out)
	}
}
