package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

func TestObsoletePods(t *testing.T) {
	pods := map[string]kube.Pod{}
	want := []string{}
	for age, test := range []struct {
		namespace, kind, owner, phase string
		obsolete                      bool
	}{
		{"a", "ReplicaSet", "web", "Running", false},
		{"a", "ReplicaSet", "web", "Failed", false},
		{"a", "ReplicaSet", "web", "Succeeded", true},
		{"a", "ReplicaSet", "web", "Failed", true},
		{"a", "ReplicaSet", "web", "Pending", false},
		{"a", "ReplicaSet", "dns", "Failed", false},
		{"b", "ReplicaSet", "web", "Failed", false},
		{"a", "Job", "web", "Succeeded", false},
		{"a", "Job", "web", "Failed", false},
	} {
		var p kube.Pod
		err := json.Unmarshal(fmt.Appendf(nil, `{"metadata": {"namespace": %q, "name": "%d",
			"creationTimestamp": "%d-01-01T00:00:00Z", "ownerReferences": [{"kind": %q, "name": %q}]},
			"status": {"phase": %q}}`, test.namespace, 9-age, 2030-age, test.kind, test.owner, test.phase), &p)
		if err != nil {
			t.Fatal(err)
		}
		pods[p.Metadata.Name] = p
		if test.obsolete {
			want = append(want, p.Metadata.Name)
		}
	}
	var got []string
	for _, m := range obsoletePods(pods) {
		got = append(got, m.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the obsolete pods are %v, want %v", got, want)
	}
}
