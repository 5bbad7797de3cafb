package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// Limits of an inspection in bytes of JSON. They hold about 1,500 pods and 3,000 events.
const (
	maxInspectedPods   = 3 << 20
	maxInspectedEvents = 1 << 20
)

// Inspect describes the pods, those that are not ready first, and the events, the newest first. The host must be a
// server.
func (a *Agent) Inspect(ctx context.Context, c *spec.Config) []api.InspectionFile {
	var pods map[string]kube.PodDescription
	var events map[string]kube.EventDescription
	podsErr := a.asAdmin(c, func(client *kube.Client) (err error) {
		pods, err = kube.ListByName(ctx, client, "/api/v1/pods",
			func(p *kube.PodDescription) kube.Meta { return p.Metadata })
		return err
	})
	eventsErr := a.asAdmin(c, func(client *kube.Client) (err error) {
		events, err = kube.ListByName(ctx, client, "/api/v1/events", (*kube.EventDescription).Meta)
		return err
	})
	return []api.InspectionFile{
		listFile("pods.json", unreadyFirst(pods), maxInspectedPods, podsErr),
		listFile("events.json", newestFirst(events), maxInspectedEvents, eventsErr),
	}
}

func (a *Agent) asAdmin(c *spec.Config, f func(*kube.Client) error) error {
	p, err := a.plan(c)
	if err != nil {
		return err
	}
	return (&reconciler{Agent: a, plan: p}).withClient(certRoost, f)
}

func unreadyFirst(pods map[string]kube.PodDescription) []kube.PodDescription {
	var unready, others []kube.PodDescription
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		if p := pods[key]; p.IsFine() {
			others = append(others, p)
		} else {
			unready = append(unready, p)
		}
	}
	return append(unready, others...)
}

func newestFirst(events map[string]kube.EventDescription) []kube.EventDescription {
	last := func(e kube.EventDescription) time.Time { return cmp.Or(e.Series.Last, e.Last, e.Time, e.First) }
	return slices.SortedFunc(maps.Values(events), func(a, b kube.EventDescription) int {
		return cmp.Or(last(b).Compare(last(a)), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
	})
}

// listFile returns a file with the first items that fit into a limit, or with the error of their query.
func listFile[T any](name string, items []T, limit int, err error) api.InspectionFile {
	file := api.InspectionFile{Name: name}
	if err != nil {
		file.Error = err.Error()
		return file
	}
	kept := []json.RawMessage{}
	for _, item := range items {
		text, _ := json.Marshal(item) // it was decoded from JSON
		limit -= len(text) + len(",")
		if limit < 0 {
			file.Error = fmt.Sprintf("the list is too long, so it has only the first %d of %d", len(kept), len(items))
			break
		}
		kept = append(kept, text)
	}
	file.JSON, _ = json.Marshal(kept) // likewise
	return file
}
