package kubernetes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

func TestPodsAreSampledByWorkload(t *testing.T) {
	var list kube.List[kube.Pod]
	loadAnswer(t, "pods.json", &list)
	pods := map[string]kube.Pod{}
	for _, p := range list.Items {
		pods[p.Metadata.Namespace+"/"+p.Metadata.Name] = p
	}
	all := summarizePods(pods)
	web := all[slices.IndexFunc(all, func(s api.PodsSample) bool { return s.Workload == "web" })]
	restarts := list.Items[0].Status.Containers[0].Restarts
	if web.Namespace != "shop" || web.Phases["Running"] != 2 || web.Ready != 1 ||
		web.Restarts != restarts || restarts == 0 {
		t.Errorf("got %+v", web)
	}

	for i := range 2 * api.MaxSampledObjects {
		p := list.Items[0]
		p.Metadata = kube.Meta{Namespace: "zoo", Name: fmt.Sprint("pod-", i)}
		pods["zoo/"+p.Metadata.Name] = p
	}
	all = summarizePods(pods)
	count := 0
	for _, s := range all {
		for _, n := range s.Phases {
			count += n
		}
	}
	if len(all) != api.MaxSampledObjects || count != len(pods) {
		t.Errorf("%d workloads have %d of %d pods", len(all), count, len(pods))
	}
}

func TestClaimsAreSampledOnce(t *testing.T) {
	stats := &volumeStats{}
	loadAnswer(t, "summary.json", stats)
	want := []api.ClaimSample{
		{Namespace: "shop", Name: "logs", Used: 98 << 30, Available: 2 << 30},
		{Namespace: "shop", Name: "data", Used: 9 << 30, Available: 1 << 30},
		{Namespace: "shop", Name: "more", Used: 1 << 30, Available: 9 << 30},
	}
	if got := stats.claims(); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyCurrentObservationsAreSampled(t *testing.T) {
	h, _, _ := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	sampled := func(age time.Duration) bool {
		h.samples.pods.Store(&observation[api.PodsSample]{[]api.PodsSample{{}}, h.Now().Add(-age)})
		var s api.ClusterSample
		h.Sample(&s)
		return s.Pods != nil
	}
	if !sampled(0) || sampled(time.Minute) {
		t.Errorf("a new list is sampled: %t; an old one: %t", sampled(0), sampled(time.Minute))
	}
	h.status.APIServer = false
	if sampled(0) {
		t.Error("the cache of pods is sampled without an API server")
	}
}
