package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// podStatus has the columns STATUS and RESTARTS of kubectl get pods.
type podStatus struct {
	state     string
	restarts  int
	restarted time.Time // end of the last container that was restarted
}

// statusOf follows the rules of printPod in pkg/printers/internalversion of Kubernetes 1.37, for an unfinished pod.
func statusOf(p *kube.Pod) podStatus {
	s := podStatus{state: cmp.Or(p.Status.Reason, p.Status.Phase)}
	isGated := func(c kube.PodCondition) bool { return c.Reason == "SchedulingGated" }
	if slices.ContainsFunc(p.Status.Conditions, isGated) {
		s.state = "SchedulingGated"
	}
	counted := p.Status.InitContainers
	pending := slices.IndexFunc(counted, func(c kube.ContainerState) bool { return !isInitialized(p, &c) })
	if pending >= 0 {
		s.state = "Init:" + initState(p, pending)
		counted = counted[:pending+1]
	}
	if pending < 0 || p.HasCondition("Initialized") {
		s.state = cmp.Or(containersState(p), s.state)
		runsOnce := func(c kube.ContainerState) bool { return !isSidecar(p, &c) }
		sidecars := slices.DeleteFunc(slices.Clone(counted), runsOnce)
		counted = append(sidecars, p.Status.Containers...)
	}
	for _, c := range counted {
		s.restarts += c.Restarts
		if last := c.Last.Terminated; last != nil && c.Restarts > 0 && last.Finished.After(s.restarted) {
			s.restarted = last.Finished
		}
	}
	if !p.Metadata.Deleted.IsZero() {
		s.state = "Terminating"
	}
	return s
}

func isSidecar(p *kube.Pod, c *kube.ContainerState) bool {
	return slices.ContainsFunc(p.Spec.InitContainers, func(spec kube.Container) bool {
		return spec.Name == c.Name && spec.RestartPolicy == "Always"
	})
}

// isInitialized reports whether an init container lets the next one start.
func isInitialized(p *kube.Pod, c *kube.ContainerState) bool {
	return c.State.Terminated != nil && c.State.Terminated.Code == 0 || c.Started && isSidecar(p, c)
}

// initState describes the init container with an index, for which the pod waits.
func initState(p *kube.Pod, index int) string {
	if reason := stopReason(&p.Status.InitContainers[index]); reason != "" && reason != "PodInitializing" {
		return reason
	}
	return fmt.Sprintf("%d/%d", index, len(p.Spec.InitContainers))
}

// containersState returns the reason of the first container that does not run, or "". One that has completed counts
// only if all have.
func containersState(p *kube.Pod) string {
	var first, failure string
	running := false
	for _, c := range p.Status.Containers {
		first = cmp.Or(first, stopReason(&c))
		if c.State.Terminated != nil && c.State.Terminated.Code != 0 {
			failure = cmp.Or(failure, stopReason(&c))
		}
		running = running || c.Ready && stopReason(&c) == ""
	}
	switch {
	case first != "Completed":
		return first
	case running && p.HasCondition("Ready"):
		return "Running"
	case running:
		return cmp.Or(failure, "NotReady")
	}
	return cmp.Or(failure, first)
}

// stopReason returns why a container does not run, or "".
func stopReason(c *kube.ContainerState) string {
	switch end := c.State.Terminated; {
	case c.State.Waiting != nil:
		return c.State.Waiting.Reason
	case end == nil:
		return ""
	case end.Reason != "":
		return end.Reason
	case end.Signal != 0:
		return fmt.Sprint("Signal:", end.Signal)
	default:
		return fmt.Sprint("ExitCode:", end.Code)
	}
}
