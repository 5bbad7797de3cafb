package kubernetes

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

// Lifetimes of the observations of the health checks. Each exceeds two of their intervals.
const (
	podsLifetime   = 45 * time.Second
	claimsLifetime = 150 * time.Second
)

// observation is a list that a health check has read.
type observation[T any] struct {
	items []T
	at    time.Time
}

// samples has what the health checks have last read.
type samples struct {
	pods   atomic.Pointer[observation[api.PodsSample]]
	claims atomic.Pointer[observation[api.ClaimSample]]
}

// within returns the items, unless they are too old. o may be nil.
func (o *observation[T]) within(lifetime time.Duration, now time.Time) []T {
	if o == nil || now.Sub(o.at).Abs() > lifetime {
		return nil
	}
	return o.items
}

// Sample adds the last observations of pods and claims, if this host coordinates the cluster. It sends no request.
func (a *Agent) Sample(out *api.ClusterSample) {
	p := a.Placement()
	if p.Coordinates(p.Servers, a.ID) && a.observed().APIServer { // without that, the cache of pods is stale
		out.Pods = a.samples.pods.Load().within(podsLifetime, a.Now())
		out.Claims = a.samples.claims.Load().within(claimsLifetime, a.Now())
	}
}

// summarizePods groups pods by workload, so that the names of replaced pods do not accumulate in a monitoring system.
func summarizePods(pods map[string]kube.Pod) (list []api.PodsSample) {
	type workload struct{ namespace, name string }
	indexes := map[workload]int{}
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		_, name := p.Workload()
		w := workload{p.Metadata.Namespace, api.Sanitize(name, maxOwner)}
		if _, listed := indexes[w]; !listed && len(list) >= api.MaxSampledObjects-1 {
			w = workload{}
		}
		if _, listed := indexes[w]; !listed {
			indexes[w] = len(list)
			list = append(list, api.PodsSample{Namespace: w.namespace, Workload: w.name, Phases: map[string]int{}})
		}
		s := &list[indexes[w]]
		s.Phases[p.Status.Phase]++
		if p.IsReady() {
			s.Ready++
		}
		for _, c := range slices.Concat(p.Status.InitContainers, p.Status.Containers) {
			s.Restarts += c.Restarts
		}
	}
	return list
}

// claims returns the fullest claims. Several pods may share one.
func (s *volumeStats) claims() []api.ClaimSample {
	found := map[string]api.ClaimSample{}
	for _, p := range s.Pods {
		for _, v := range p.Volumes {
			if v.Claim != nil && v.Used+v.Free > 0 {
				found[v.Claim.Namespace+"/"+v.Claim.Name] = api.ClaimSample{
					Namespace: v.Claim.Namespace, Name: v.Claim.Name, Used: v.Used, Available: v.Free,
				}
			}
		}
	}
	share := func(c api.ClaimSample) float64 { return c.Used / (c.Used + c.Available) }
	list := slices.SortedFunc(maps.Values(found), func(a, b api.ClaimSample) int {
		return cmp.Or(cmp.Compare(share(b), share(a)), strings.Compare(a.Namespace, b.Namespace),
			strings.Compare(a.Name, b.Name))
	})
	return list[:min(len(list), api.MaxSampledObjects)]
}
