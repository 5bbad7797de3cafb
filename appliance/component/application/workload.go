package application

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/component/application/helm"
	"roost/appliance/component/kubernetes/kube"
	"roost/images/sleep"
)

// workload is a Deployment, a StatefulSet or a DaemonSet.
type workload struct {
	kind, path string

	Metadata meta
	Spec     struct {
		Replicas int
		Template struct {
			Spec struct {
				Volumes []struct{ PersistentVolumeClaim struct{ ClaimName string } }
			}
		}
		VolumeClaimTemplates []struct{ Metadata kube.Meta }
		Retention            struct{ WhenDeleted, WhenScaled string } `json:"persistentVolumeClaimRetentionPolicy"`
	}
	Status struct {
		ObservedGeneration                  int64
		ReadyReplicas                       int
		NumberReady, DesiredNumberScheduled int // of a DaemonSet
		UpdateRevision                      string
	}
}

// workloads returns the workloads of the release in its namespace.
func (s space) workloads(ctx context.Context) (all []workload, err error) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		path := s.path("apps/v1", strings.ToLower(kind)+"s")
		found, err := list[workload](ctx, s, path+selecting("app.kubernetes.io/managed-by=Helm"))
		if err != nil {
			return nil, err
		}
		for _, w := range found {
			if w.Metadata.Annotations[helm.ReleaseAnnotation] == s.name {
				w.kind = kind
				w.path = path + "/" + w.Metadata.Name
				all = append(all, w)
			}
		}
	}
	return all, nil
}

func (k *kubernetes) unready(ctx context.Context, t target) (reason string, err error) {
	err = k.in(ctx, t, func(s space) error {
		all, err := s.workloads(ctx)
		if err != nil || len(all) > 0 {
			reason = describeUnready(all)
			return err
		}
		have, err := s.release(ctx)
		if have.Last == 0 {
			reason = "somebody has uninstalled its Helm release; roost app retry " + t.name + " installs it again"
		}
		return err
	})
	return reason, err
}

func describeUnready(all []workload) string {
	var parts []string
	for _, w := range all {
		ready := w.Status.ReadyReplicas + w.Status.NumberReady
		if want := w.Spec.Replicas + w.Status.DesiredNumberScheduled; ready < want {
			parts = append(parts, fmt.Sprintf("%s %s has %d of %d pods ready", w.kind, w.Metadata.Name, ready, want))
		}
	}
	if len(parts) > 3 {
		parts = append(parts[:3], fmt.Sprintf("%d more workloads are not ready", len(parts)-3))
	}
	return strings.Join(parts, "; ")
}

func (k *kubernetes) clearAway(ctx context.Context, t target) error {
	return k.in(ctx, t, func(s space) error {
		if err := s.stopHooks(ctx); err != nil {
			return err
		}
		return s.deleteStuckPods(ctx)
	})
}

// stopHooks deletes the Jobs of hooks that have not ended. A migration must not run against the former version.
func (s space) stopHooks(ctx context.Context) error {
	type job struct {
		Metadata meta
		Status   struct{ Conditions []kube.Condition }
	}
	hasEnded := func(c kube.Condition) bool {
		return (c.Type == "Complete" || c.Type == "Failed") && c.Status == "True"
	}
	path := s.path("batch/v1", "jobs")
	jobs, err := list[job](ctx, s, path)
	for _, j := range jobs {
		isOurs := j.Metadata.Annotations[helm.HookOfAnnotation] == s.name
		if err == nil && isOurs && !slices.ContainsFunc(j.Status.Conditions, hasEnded) {
			err = s.delete(ctx, path+"/"+j.Metadata.Name)
		}
	}
	return err
}

// observationTime is how long a StatefulSet's controller may need to notice a rollback.
const observationTime = 15 * time.Second

// deleteStuckPods deletes the unready pods of a failed version. A StatefulSet waits for them for ever, even after a
// rollback.
func (s space) deleteStuckPods(ctx context.Context) error {
	isStale := func(w workload) bool {
		return w.kind == "StatefulSet" && w.Status.ObservedGeneration < w.Metadata.Generation
	}
	all, err := s.workloads(ctx)
	for began := time.Now(); err == nil && slices.ContainsFunc(all, isStale); all, err = s.workloads(ctx) {
		if time.Since(began) > observationTime || !sleep.For(ctx, time.Second/2) {
			return errors.New("the controller of StatefulSets has not noticed the rollback yet")
		}
	}
	if err != nil {
		return err
	}
	pods, err := list[kube.Pod](ctx, s, s.path("", "pods"))
	for _, p := range pods {
		kind, name := p.Workload()
		isStuck := slices.ContainsFunc(all, func(w workload) bool {
			return w.kind == "StatefulSet" && kind == w.kind && name == w.Metadata.Name && !p.IsReady() &&
				p.Metadata.Labels["controller-revision-hash"] != w.Status.UpdateRevision
		})
		if err == nil && isStuck {
			err = s.delete(ctx, s.path("", "pods/"+p.Metadata.Name))
		}
	}
	return err
}

const maxEvents = 10

// events returns the exits of failed containers, and the newest warnings in the namespace.
func (k *kubernetes) events(ctx context.Context, t target, since time.Time) (lines []string) {
	since = since.Truncate(time.Second) // as Kubernetes does
	err := k.in(ctx, t, func(s space) error {
		pods, podsErr := list[kube.Pod](ctx, s, s.path("", "pods"))
		warnings, err := list[event](ctx, s, s.path("", "events")+"?fieldSelector=type%3DWarning")
		exits := describeExits(pods, since)
		lines = append(exits[:min(len(exits), maxEvents/2)], describeEvents(warnings, since)...)
		return cmp.Or(podsErr, err)
	})
	lines = lines[:min(len(lines), maxEvents)]
	if err != nil {
		return append(lines, "cannot read the events: "+err.Error())
	}
	return lines
}

// event is an Event (core/v1). Each reporter sets one of its times.
type event struct {
	InvolvedObject           struct{ Kind, Name string }
	Reason, Message          string
	LastTimestamp, EventTime time.Time
	Series                   struct{ LastObservedTime time.Time }
}

func (e *event) time() time.Time {
	return cmp.Or(e.Series.LastObservedTime, e.LastTimestamp, e.EventTime)
}

func describeEvents(events []event, since time.Time) (lines []string) {
	slices.SortStableFunc(events, func(a, b event) int { return b.time().Compare(a.time()) })
	for _, e := range events {
		line := fmt.Sprintf("%s %s: %s: %s", e.InvolvedObject.Kind, e.InvolvedObject.Name, e.Reason, e.Message)
		if !e.time().Before(since) && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

func describeExits(pods []kube.Pod, since time.Time) (lines []string) {
	for _, p := range pods {
		for _, c := range slices.Concat(p.Status.InitContainers, p.Status.Containers) {
			end := cmp.Or(c.State.Terminated, c.Last.Terminated)
			if end != nil && end.Code != 0 && !end.Finished.Before(since) {
				lines = append(lines, fmt.Sprintf("Pod %s: %s: container %s has exited with status %d",
					p.Metadata.Name, end.Reason, c.Name, end.Code))
			}
		}
	}
	return lines
}
