package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

func TestWorkloadsOfPods(t *testing.T) {
	var pods map[string]kube.Pod
	if err := json.Unmarshal([]byte(`{
		"1": {"metadata": {"namespace": "shop", "name": "web-5d-x", "labels": {"pod-template-hash": "5d"},
			"ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d"}]}, "spec": {"nodeName": "a"},
			"status": {"phase": "Running", "containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull"}}}]}},
		"2": {"metadata": {"namespace": "shop", "name": "big"}, "status": {"phase": "Pending"}},
		"3": {"metadata": {"namespace": "shop", "name": "job"}, "status": {"phase": "Succeeded"}},
		"4": {"metadata": {"namespace": "shop", "name": "old", "deletionTimestamp": "2026-12-20T11:00:00Z"},
			"spec": {"nodeName": "b"}, "status": {"phase": "Running"}}}`), &pods); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range workloadsOf(pods, time.Now()) {
		got = append(got, fmt.Sprintf("%s,%s,%s,%s", w.Entity, w.Owner, w.Host, w.State))
	}
	if !slices.Equal(got, []string{
		"kubernetes/pod/shop/web-5d-x,kubernetes/pod/shop/web,a,ErrImagePull", "kubernetes/pod/shop/big,,,Pending",
		"kubernetes/pod/shop/old,,b,Terminating",
	}) {
		t.Errorf("the workloads are %q", got)
	}
}

func TestUnreadyPods(t *testing.T) {
	for status, want := range map[string]string{
		`{"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}`: "",
		`{"phase": "Running"}`: "it runs, but is not ready",
		`{"phase": "Pending"}`: "it is in the state Pending",
		`{"phase": "Running", "containerStatuses": [{"image": "shop:1",
			"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}`: "image shop:1 cannot be pulled",
		`{"phase": "Running", "containerStatuses": [{"name": "db", "state": {"waiting": {"reason": "PostStartHookError",
			"message": "Exec lifecycle hook ([login hunter2]) failed"}}}]}`: "container db cannot start: its postStart hook has failed",
	} {
		var p kube.Pod
		if err := json.Unmarshal([]byte(status), &p.Status); err != nil {
			t.Fatal(err)
		}
		if got := whyUnready(&p, time.Now()); got != want {
			t.Errorf("%s: got %q, want %q", status, got, want)
		}
	}
}

// TestWorkloadsNeedTheAPI checks that the cache is not reported as current while the API server is down.
func TestWorkloadsNeedTheAPI(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Workloads(t.Context(), wanted()); err != nil {
		t.Fatal(err)
	}
	c.leave()
	if _, err := h.Workloads(t.Context(), wanted()); err == nil {
		t.Error("pods are listed without an API server")
	}
}
