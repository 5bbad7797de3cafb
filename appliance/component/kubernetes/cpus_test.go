package kubernetes

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

func TestEntireCores(t *testing.T) {
	h, _ := newHost(t)
	h.RunsWorkloads = true
	for cpus, want := range map[spec.CPUAllocation]string{
		{Platform: "0"}:                               "<nil>",
		{Platform: "0", Isolate: true}:                "map[full-pcpus-only:true]",
		{Platform: "0", Machines: "2", Isolate: true}: "map[full-pcpus-only:true strict-cpu-reservation:true]",
	} {
		config := wanted()
		config.OpenStack = &spec.OpenStack{}
		config.CPU = cpus
		p, err := h.plan(config)
		if got := fmt.Sprint(p.kubelet()["cpuManagerPolicyOptions"]); err != nil || got != want {
			t.Errorf("%+v: got %s, want %s: %v", cpus, got, want, err)
		}
	}
}

// TestMisalignedPods lists the pods of a StatefulSet by their state, the oldest first.
func TestMisalignedPods(t *testing.T) {
	states := map[string]string{
		"rejected": `{"phase": "Failed", "reason": "SMTAlignmentError"}`,
		"evicted":  `{"phase": "Failed", "reason": "Evicted"}`,
		"pending":  `{"phase": "Pending"}`,
		"running":  `{"phase": "Running"}`,
	}
	for history, want := range map[string]string{
		"rejected":                          "1 of 1, p0",
		"running rejected rejected pending": "1 of 3, p2",
		"rejected rejected running":         "",
		"evicted":                           "",
	} {
		pods := map[string]kube.Pod{}
		for n, state := range strings.Fields(history) {
			var p kube.Pod
			text := fmt.Sprintf(`{"metadata": {"name": "p%d", "namespace": "shop",
				"ownerReferences": [{"kind": "StatefulSet", "name": "control", "controller": true}]},
				"status": %s}`, n, states[state])
			if err := json.Unmarshal([]byte(text), &p); err != nil {
				t.Fatal(err)
			}
			p.Metadata.Created = faultTime.Add(time.Duration(n-60) * time.Second)
			pods["shop/"+p.Metadata.Name] = p
		}
		got := ""
		for _, w := range failingWorkloads(pods, faultTime) {
			got += fmt.Sprintf("%d of %d, %s", w.pods, w.all, w.first)
			if !strings.Contains(w.cause, "entire cores") {
				t.Errorf("%s: the cause is %q", history, w.cause)
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", history, got, want)
		}
	}
}
