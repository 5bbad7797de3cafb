package workload

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
)

// Limits in bytes for the texts that users choose. With them, a response fits into one request.
const (
	maxVMName = 100
	maxError  = 300
)

// Source is a component that can list the workloads of its entire cluster.
type Source interface {
	// Workloads returns them in a stable order. Those after the first [api.MaxWorkloads] are dropped.
	Workloads(context.Context, *spec.Config) ([]api.Workload, error)
}

// Agent responds to the queries of the active controller.
type Agent struct {
	Site    poll.Site
	Config  func() *spec.Config // returns the host's configuration; nil if it has none yet
	Sources map[string]Source   // sources by component family
}

// Run responds to queries until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	var status atomic.Pointer[response]
	var reader sync.WaitGroup
	defer reader.Wait()
	cancel := func() {}
	loop := &poll.Loop[*response, query]{Site: a.Site, Topic: Topic, Status: status.Load}
	loop.Apply = func(q query) {
		cancel()
		reader.Wait()
		ctx, stop := context.WithTimeout(ctx, queryTimeout)
		cancel = stop
		reader.Go(func() {
			status.Store(a.respond(ctx, q))
			loop.Wake()
			<-ctx.Done()
			status.Store(nil) // otherwise each poll of an idle site would repeat the lists
		})
	}
	return loop.Run(ctx)
}

// respond reads the components concurrently, so that one that hangs does not fail the other.
func (a *Agent) respond(ctx context.Context, q query) *response {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	lists := make([]listing, len(q.Components))
	var group sync.WaitGroup
	for i, component := range q.Components {
		group.Go(func() { lists[i] = newListing(a.read(ctx, component)) })
	}
	group.Wait()
	out := &response{ID: q.ID, Lists: map[string]listing{}}
	for i, component := range q.Components {
		out.Lists[component] = lists[i]
	}
	return out
}

func (a *Agent) read(ctx context.Context, component string) ([]api.Workload, error) {
	source := a.Sources[component]
	config := a.Config()
	if source == nil || config == nil {
		return nil, errors.New(component + " is not configured yet")
	}
	return source.Workloads(ctx, config)
}

// newListing applies the limits. Kubernetes itself restricts the names of pods.
func newListing(items []api.Workload, err error) listing {
	if err != nil {
		return listing{Error: api.Sanitize(err.Error(), maxError)}
	}
	out := listing{Items: items[:min(len(items), api.MaxWorkloads)], Truncated: len(items) > api.MaxWorkloads}
	for i := range out.Items {
		w := &out.Items[i]
		w.State = api.Sanitize(w.State, maxVMName)
		if w.Kind == api.WorkloadVM {
			w.Name = api.Sanitize(w.Name, maxVMName)
			w.Project = api.Sanitize(w.Project, maxVMName)
		}
	}
	return out
}
