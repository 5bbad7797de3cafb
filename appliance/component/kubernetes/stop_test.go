package kubernetes

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestWhatStopsWithPods(t *testing.T) {
	const ends = "all pods on this host, after their preStop hooks, SIGTERM and grace periods"
	const owned = `"ownerReferences":[{"controller":true}]`
	for name, test := range map[string]struct {
		pods   string
		master bool
		want   api.RestartImpact
	}{
		"no pod": {pods: `[]`, want: api.RestartImpact{}},
		"pods that ended": {pods: `[{"metadata":{"name":"job","namespace":"a"},"status":{"phase":"Succeeded"}}]`,
			master: true,
			want:   api.RestartImpact{Stops: []string{"the Kubernetes API"}}},
		"a pod of a deployment": {pods: `[{"metadata":{"name":"web-1","namespace":"a",` + owned +
			`},"spec":{"terminationGracePeriodSeconds":30},"status":{"phase":"Running"}}]`,
			want: api.RestartImpact{
				Stops: []string{ends}, Stays: []string{"persistent volumes of pods"}, Workloads: []string{"1 pods"},
			}},
		"a pod of the cluster": {pods: `[{"metadata":{"name":"dns","namespace":"a",` + owned +
			`},"spec":{"priorityClassName":"system-cluster-critical"}}]`,
			want: api.RestartImpact{Stops: []string{ends}, Stays: []string{"persistent volumes of pods"}}},
		"pods that lose something": {pods: `[
			{"metadata":{"name":"b","namespace":"x"},"spec":{"volumes":[{"name":"v","emptyDir":{"medium":"Memory"}}]},"status":{"phase":"Running"}},
			{"metadata":{"name":"a","namespace":"x"},"spec":{"volumes":[{"name":"v","emptyDir":{}}]},"status":{"phase":"Pending"}},
			{"metadata":{"name":"db-0","namespace":"y",` + owned + `},"spec":{"terminationGracePeriodSeconds":600},"status":{"phase":"Running"}}]`,
			want: api.RestartImpact{Stops: []string{ends}, Stays: []string{"persistent volumes of pods"},
				Workloads: []string{"3 pods"}, Lost: []string{
					"work of pods whose grace period is longer than the 2m30s that they get: y/db-0",
					"pods without a controller such as a Deployment, which are not started again: x/a, x/b",
					"data in emptyDir volumes of pods in the namespaces x",
				}}},
	} {
		t.Run(name, func(t *testing.T) {
			var pods []nodePod
			if err := json.Unmarshal([]byte(test.pods), &pods); err != nil {
				t.Fatal(err)
			}
			if got := stops(pods, test.master, false, 150*time.Second); !reflect.DeepEqual(got, test.want) {
				t.Errorf("got  %+v\nwant %+v", got, test.want)
			}
		})
	}
}
