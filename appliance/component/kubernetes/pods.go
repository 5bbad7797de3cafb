package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

const (
	// A container in a crash loop runs between crashes, so it counts as failing for a while after each.
	crashCount  = 3
	crashRecent = 2 * time.Minute

	startTimeout     = 15 * time.Minute // time for images and volumes before the first container starts
	readyTimeout     = 15 * time.Minute // time for a readiness probe to succeed
	terminateTimeout = 10 * time.Minute // time after the pod's grace period
)

// isMisaligned reports whether the kubelet has rejected a pod because it cannot give it entire cores.
func isMisaligned(p *kube.Pod) bool {
	return p.Status.Phase == "Failed" && p.Status.Reason == "SMTAlignmentError" && p.Metadata.Deleted.IsZero()
}

// misalignedPods returns the key of the newest misaligned pod of each workload, unless a pod that is not older has
// started. Rejected pods remain after their workload has been corrected.
func misalignedPods(pods map[string]kube.Pod) map[string]bool {
	newest := map[string]string{} // keys of pods, by workload
	started := map[string]time.Time{}
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		_, name := p.Workload()
		id := p.Metadata.Namespace + "/" + name
		created := p.Metadata.Created
		switch {
		case isMisaligned(&p) && !created.Before(pods[newest[id]].Metadata.Created):
			newest[id] = key
		case (p.Status.Phase == "Running" || p.Status.Phase == "Succeeded") && created.After(started[id]):
			started[id] = created
		}
	}
	keys := map[string]bool{}
	for id, key := range newest {
		keys[key] = started[id].Before(pods[key].Metadata.Created)
	}
	return keys
}

// podFailure returns why a pod is failing and, if known, since when. The reason is empty for a pod that is healthy, has
// finished, or may still start.
func podFailure(p *kube.Pod, now time.Time) (cause string, since time.Time) {
	m := p.Metadata
	switch {
	case isMisaligned(p):
		return "its node gives pods only entire cores; request a multiple of the threads of a core, and no more " +
			"than are free", m.Created
	case p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed":
		return "", since
	case !m.Deleted.IsZero() && now.Sub(m.Deleted) > terminateTimeout:
		return "is stuck terminating", m.Deleted
	case !m.Deleted.IsZero():
		return "", since
	}
	if c := p.Unschedulable(); c != nil {
		message, _, _ := strings.Cut(c.Message, " preemption:")
		return "no node can run it: " + strings.TrimSuffix(message, "."), c.Since
	}
	ready := kube.PodCondition{}
	for _, c := range p.Status.Conditions {
		if c.Type == "Ready" {
			ready = c
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainers, p.Status.Containers) {
		if cause := containerFailure(&c, now); cause != "" {
			return cause, since
		}
	}
	started := slices.ContainsFunc(p.Status.Containers, func(c kube.ContainerState) bool {
		return c.State.Waiting == nil
	})
	switch {
	case p.Status.Phase == "Pending" && !started && p.Spec.NodeName != "" && now.Sub(m.Created) > startTimeout:
		return "still waits for an image, a volume or an init container", m.Created
	case p.Status.Phase == "Running" && ready.Status == "False" && now.Sub(ready.Since) > readyTimeout:
		return "is running, but its readiness probe fails", ready.Since
	}
	return "", since
}

// containerFailure returns why a container is not running. The text is stable across retries.
func containerFailure(c *kube.ContainerState, now time.Time) string {
	reason := ""
	message := ""
	if c.State.Waiting != nil {
		reason = c.State.Waiting.Reason
		message = c.State.Waiting.Message
	}
	last := c.Last.Terminated
	crashing := reason == "" && c.Restarts >= crashCount && last != nil && last.Code != 0 &&
		now.Sub(last.Finished) < crashRecent
	switch reason {
	case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "RegistryUnavailable",
		"ImageInspectError", "SignatureValidationFailed":
		return "image " + c.Image + " cannot be pulled"
	case "CreateContainerConfigError", "CreateContainerError", "RunContainerError", "PreStartHookError":
		return fmt.Sprintf("container %s cannot start: %s", c.Name, cmp.Or(message, reason))
	case kube.PostStartHookError:
		return fmt.Sprintf("container %s cannot start: its postStart hook has failed", c.Name)
	case "CrashLoopBackOff":
		crashing = true
	}
	switch {
	case !crashing:
		return ""
	case last == nil:
		return fmt.Sprintf("container %s keeps crashing", c.Name)
	case last.Reason == "OOMKilled":
		return fmt.Sprintf("container %s keeps crashing because it exceeds its memory limit", c.Name)
	}
	return fmt.Sprintf("container %s keeps crashing, last with exit code %d", c.Name, last.Code)
}

// failing summarizes the failing pods of one workload.
type failing struct {
	namespace, kind, name string

	pods, all int
	first     string // first failing pod by name
	cause     string // why the first pod fails
	since     time.Time
}

// failingWorkloads returns the workloads with failing pods, so that a Deployment raises one alarm instead of 500.
func failingWorkloads(pods map[string]kube.Pod, now time.Time) []*failing {
	found := map[string]*failing{}
	misaligned := misalignedPods(pods)
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" && !misaligned[key] {
			continue
		}
		kind, name := p.Workload()
		id := p.Metadata.Namespace + "/" + name
		w := found[id]
		if w == nil {
			w = &failing{namespace: p.Metadata.Namespace, kind: kind, name: name}
			found[id] = w
		}
		w.all++
		cause, since := podFailure(&p, now)
		if cause == "" {
			continue
		}
		w.pods++
		if w.first == "" {
			w.first = p.Metadata.Name
			w.cause = cause
		}
		if !since.IsZero() && (w.since.IsZero() || since.Before(w.since)) {
			w.since = since
		}
	}
	maps.DeleteFunc(found, func(_ string, w *failing) bool { return w.pods == 0 })
	return slices.SortedFunc(maps.Values(found), func(a, b *failing) int {
		return cmp.Or(strings.Compare(a.namespace, b.namespace), strings.Compare(a.name, b.name))
	})
}

func (w *failing) report(f *component.Faults) {
	subject := fmt.Sprintf("pod %s in %s", w.name, w.namespace)
	if w.kind != "pod" {
		subject = fmt.Sprintf("%d of %d pods of %s %s in %s", w.pods, w.all, w.kind, w.name, w.namespace)
	}
	c := f.Add("kubernetes-pod-failing", "kubernetes/pod/"+w.namespace+"/"+w.name,
		component.Names{"POD": w.first, "NAMESPACE": w.namespace}, subject+": "+w.cause)
	c.Since = w.since
	if w.namespace == "kube-system" {
		c.Severity = api.Major
	}
}
