package server

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/volume/health"
	"roost/appliance/component/volume/repair"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// repairHost runs an agent that polls through the API.
type repairHost struct {
	podHost
	files   health.Files
	applied chan struct{} // the agent has applied other orders
	running chan struct{} // it waits for the unit
	digest  string
}

func (h *repairHost) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	if in.Digest != h.digest && in.Digest != "" {
		h.digest = in.Digest
		h.applied <- struct{}{}
	}
	return h.podHost.Poll(ctx, topic, in)
}

// start starts the daemon. Its unit returns at once if the repair has ended, and otherwise outlasts the daemon.
func (h *repairHost) start(t *testing.T) (stop func()) {
	agent := &repair.Agent{Site: h, Files: h.files}
	agent.Ceph = func(context.Context) (*api.Credentials, error) {
		return &api.Credentials{Secrets: map[string][]byte{"client.kubernetes": []byte("key")}}, nil
	}
	agent.RunUnit = func(ctx context.Context, _ string) error {
		if r, _ := h.files.Repair(); r.State == api.Running {
			close(h.running)
			<-ctx.Done()
		}
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- agent.Run(ctx) }()
	return func() { cancel(); <-done }
}

func TestRepairOfVolume(t *testing.T) {
	const path, list = "/v1/volumes/kubernetes/pvc-1/repair", "/v1/volumes/repairs"
	o := newOffice(t)
	o.server.config.Topics = []poll.Topic{o.repairs.Topic()}
	want := func(method, path, text string) string {
		t.Helper()
		got := o.call("operator", method, path, "").Body.String()
		if !strings.Contains(got, text) {
			t.Fatalf("%s: got %s, want %s", path, got, text)
		}
		return got
	}
	h := &repairHost{podHost{o}, health.Files{Root: t.TempDir()}, make(chan struct{}, 3), make(chan struct{}), ""}
	_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		c := &spec.Config{}
		c.Ceph = &spec.Ceph{}
		c.Kubernetes = &spec.Kubernetes{}
		store.Configs().PutAs(tx, "host", c)
		return h.files.Report(health.Fault{Volume: "kubernetes/pvc-1", Kind: health.Damaged, Time: tx.Now()})
	})
	want(http.MethodPost, path, "no host that is online")
	stop := h.start(t)
	<-h.applied
	want(http.MethodPost, "/v1/volumes/kubernetes/a@b/repair", "want POOL/IMAGE")
	want(http.MethodPost, "/v1/volumes/roost-services/db-0/repair", "no host that is online")
	first := want(http.MethodPost, path, `"running"`)
	want(http.MethodPost, path, first)
	<-h.applied
	<-h.running
	stop()

	var result health.Repair
	err = errors.Join(err, json.Unmarshal([]byte(first), &result))
	result.State = api.Done
	result.Output = "corrected"
	status, _ := json.Marshal(result)
	_, foreign := o.repairs.Serve(t.Context(), "another", &api.Poll{Status: status})
	if err := errors.Join(err, foreign, h.files.SetRepair(result)); err != nil {
		t.Fatal(err)
	}
	want(http.MethodGet, list, `"running"`)
	defer h.start(t)()
	<-h.applied
	want(http.MethodGet, list, `"corrected"`)
	all, err := operation.NewIndex(o.store, o.repairs.OperationSource()).List(t.Context())
	if err != nil || len(all.Items) != 1 || all.Items[0].State != api.Done || all.Items[0].By != "operator/operator" ||
		all.Items[0].Subject != "volume/kubernetes/pvc-1" {
		t.Errorf("the operations are %+v, %v", all, err)
	}
	if faults := h.files.Faults(time.Now()); len(faults) > 0 {
		t.Errorf("%v remain after the repair", faults)
	}
}
