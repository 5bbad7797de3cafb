package server

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/inspection"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// largeCluster is a component whose description exceeds the usual limit of a host's status.
type largeCluster struct{}

func (largeCluster) Inspect(context.Context, *spec.Config) []api.InspectionFile {
	return []api.InspectionFile{{Name: "status.txt", Text: strings.Repeat("x", 2*statusLimit)}}
}

// coordinate makes the host "host" the coordinator of Ceph and Kubernetes.
func coordinate(o *office, level images.Level) {
	o.t.Helper()
	if _, err := o.store.Update(o.t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "host")
		h.Components = []api.Component{{Name: api.Ceph}, {Name: api.Kubernetes}}
		h.Level = level
		store.Hosts().Put(tx, h)
		store.Placements().Put(tx, api.FirstPlacement("host", "host", []string{"https://10.0.0.2:7443"}))
		return nil
	}); err != nil {
		o.t.Fatal(err)
	}
}

func TestInspections(t *testing.T) {
	o := newOffice(t)
	get := func(component string) string {
		return o.call("operator", http.MethodGet, "/v1/components/"+component+"/inspection", "").Body.String()
	}
	refused := func(component, want string) {
		t.Helper()
		if got := get(component); !strings.Contains(got, want) {
			t.Errorf("%s: got %.200s, want %q", component, got, want)
		}
	}
	refused("openstack", "want ceph or kubernetes")
	refused("ceph", "no host runs its control plane")
	coordinate(o, 0)
	refused("ceph", "host runs Roost 0.4")
	coordinate(o, images.CurrentLevel)
	refused("ceph", "the site has no quorum")

	topic := o.inspections.Topic()
	topic.Reset(1)
	o.server.config.Topics = []poll.Topic{topic}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		sources := map[string]inspection.Source{api.Ceph: largeCluster{}}
		inspection.Serve(t.Context(), podHost{o}, sources, func() *spec.Config { return &spec.Config{} })
	})
	var found api.Inspection
	text := get("ceph")
	if json.Unmarshal([]byte(text), &found) != nil || found.Host != "host" || len(found.Files) != 1 {
		t.Errorf("got %.200s", text)
	}
	refused("kubernetes", "cannot inspect kubernetes on host: it is not configured yet")
}
