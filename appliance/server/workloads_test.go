package server

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/workload"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// podHost is a controller with the maximum number of pods, which polls through the API.
type podHost struct{ o *office }

func (podHost) Workloads(context.Context, *spec.Config) (list []api.Workload, _ error) {
	list = append(list, api.Workload{Kind: "pod", Name: "web", Entity: "kubernetes/pod/shop/web", Host: "host"})
	for range api.MaxWorkloads {
		list = append(list, api.Workload{Kind: "pod", Name: strings.Repeat("x", 253), Entity: strings.Repeat("x", 330)})
	}
	return list, nil
}

func (h podHost) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	body, _ := json.Marshal(in)
	w := h.o.callWithin(ctx, "host", http.MethodPost, "/v1/node/poll/"+topic, string(body))
	out := &api.PollResponse{}
	return out, errors.Join(json.Unmarshal(w.Body.Bytes(), out), ctx.Err())
}

func TestWorkloads(t *testing.T) {
	o := newOffice(t)
	_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "host")
		h.Components = []api.Component{{Name: api.Kubernetes}}
		store.Hosts().Put(tx, h)
		store.Placements().Put(tx, api.FirstPlacement("host", "host", []string{"https://10.0.0.2:7443"}))
		return nil
	})
	o.call("operator", http.MethodPost, "/v1/alarms", `{"name":"slow","text":"9 s","entity":"kubernetes/pod/shop/web"}`)
	if err := errors.Join(err, o.server.config.Faults.Advance(t.Context())); err != nil {
		t.Fatal(err)
	}
	m := o.workloads
	o.server.config.Topics = []poll.Topic{m.Topic()}
	agent := &workload.Agent{
		Site: podHost{o}, Config: func() *spec.Config { return &spec.Config{} },
		Sources: map[string]workload.Source{api.Kubernetes: podHost{o}},
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { m.Run(t.Context()) })
	running.Go(func() { agent.Run(t.Context()) })

	var list api.Workloads
	for deadline := time.Now().Add(time.Minute); len(list.Items) == 0; time.Sleep(50 * time.Millisecond) {
		w := o.call("reader", http.MethodGet, "/v1/workloads?host=host", "")
		if json.Unmarshal(w.Body.Bytes(), &list) != nil || time.Now().After(deadline) {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	if len(list.Items) != 1 || len(list.Items[0].Alarms) != 1 || !list.Sources[0].Truncated {
		t.Errorf("the list is %+v", list)
	}
	for query, want := range map[string]string{
		"kind=vm": `{"items":[],"sources":[]}`, "kind=disk": "is not vm or pod", "host=none": "cannot find host",
	} {
		got := o.call("reader", http.MethodGet, "/v1/workloads?"+query, "").Body.String()
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s", query, got)
		}
	}
}

func TestMalformedEntities(t *testing.T) {
	o := newOffice(t)
	for fields, want := range map[string]string{
		`"entity":"host/host"`:                                            "want openstack/machine/UUID",
		`"entity":"openstack/network/a","host":"host"`:                    "both a host and an entity",
		`"entity":"kubernetes/pod/shop/` + strings.Repeat("x", 253) + `"`: "want at most 242 characters",
	} {
		for _, path := range []string{"/v1/alarms", "/v1/events"} {
			w := o.call("operator", http.MethodPost, path, `{"name":"slow","text":"9 s",`+fields+"}")
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s %.40s: %d %s", path, fields, w.Code, w.Body)
			}
		}
	}
}
