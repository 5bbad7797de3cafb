package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// podCondition is one of the conditions of a pod (core/v1).
type podCondition struct {
	Type    string    `json:"type"`
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"lastTransitionTime"`
}

// containerState is what the kubelet says of a container (core/v1, ContainerStatus).
type containerState struct {
	Name     string `json:"name"`
	Image    string `json:"image"`
	Restarts int    `json:"restartCount"`
	State    struct {
		Waiting *struct {
			Reason  string `json:"reason"`
			Message string `json:"message"`
		} `json:"waiting"`
	} `json:"state"`
	Last struct {
		Terminated *struct {
			Reason   string    `json:"reason"`
			Code     int       `json:"exitCode"`
			Finished time.Time `json:"finishedAt"`
		} `json:"terminated"`
	} `json:"lastState"`
}

const (
	// A container that crashes again and again runs between two crashes, and counts as failing for a moment after each.
	crashCount  = 3
	crashRecent = 2 * time.Minute

	startPatience = 15 * time.Minute // for images and volumes before the first container starts
	readyPatience = 15 * time.Minute // for a readiness check
	endPatience   = 10 * time.Minute // after the time that a pod has to end
)

// homeless returns the condition of a pod that no node can run; nil for others.
func (p *pod) homeless() *podCondition {
	for i, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Status == "False" && c.Reason == "Unschedulable" {
			return &p.Status.Conditions[i]
		}
	}
	return nil
}

// ailment returns why a pod does not do its work, and since when, if that is known. It returns nothing for a pod that
// works, has ended, or may still start.
func (p *pod) ailment(now time.Time) (why string, since time.Time) {
	m := p.Metadata
	switch {
	case p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed":
		return "", since
	case !m.Deleted.IsZero() && now.Sub(m.Deleted) > endPatience:
		return "should have ended, but has not", m.Deleted
	case !m.Deleted.IsZero():
		return "", since
	}
	if c := p.homeless(); c != nil {
		message, _, _ := strings.Cut(c.Message, " preemption:")
		return "no node can run it: " + strings.TrimSuffix(message, "."), c.Since
	}
	ready := podCondition{}
	for _, c := range p.Status.Conditions {
		if c.Type == "Ready" {
			ready = c
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainers, p.Status.Containers) {
		if why := c.ailment(now); why != "" {
			return why, since
		}
	}
	started := slices.ContainsFunc(p.Status.Containers, func(c containerState) bool { return c.State.Waiting == nil })
	switch {
	case p.Status.Phase == "Pending" && !started && p.Spec.NodeName != "" && now.Sub(m.Created) > startPatience:
		return "still waits for an image, a volume or an init container", m.Created
	case p.Status.Phase == "Running" && ready.Status == "False" && now.Sub(ready.Since) > readyPatience:
		return "runs, but its readiness check fails", ready.Since
	}
	return "", since
}

// ailment returns why a container does not run. The text stays the same from one try to the next.
func (c *containerState) ailment(now time.Time) string {
	reason, message := "", ""
	if c.State.Waiting != nil {
		reason, message = c.State.Waiting.Reason, c.State.Waiting.Message
	}
	last := c.Last.Terminated
	crashing := reason == "" && c.Restarts >= crashCount && last != nil && last.Code != 0 &&
		now.Sub(last.Finished) < crashRecent
	switch reason {
	case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "RegistryUnavailable",
		"ImageInspectError", "SignatureValidationFailed":
		return "image " + c.Image + " cannot be fetched"
	case "CreateContainerConfigError", "CreateContainerError", "RunContainerError", "PreStartHookError",
		"PostStartHookError":
		return fmt.Sprintf("container %s cannot start: %s", c.Name, cmp.Or(message, reason))
	case "CrashLoopBackOff":
		crashing = true
	}
	switch {
	case !crashing:
		return ""
	case last == nil:
		return fmt.Sprintf("container %s ends again and again", c.Name)
	case last.Reason == "OOMKilled":
		return fmt.Sprintf("container %s ends again and again, because it needs more memory than its limit", c.Name)
	}
	return fmt.Sprintf("container %s ends again and again, last with exit code %d", c.Name, last.Code)
}

// numbered is the name of a job that a CronJob made: it ends with the time in minutes.
var numbered = regexp.MustCompile(`^(.+)-[0-9]{8,}$`)

// workload returns what a pod is a copy of, such as a Deployment. It is the pod itself if nothing made it.
func (p *pod) workload() (kind, name string) {
	m := p.Metadata
	if len(m.Owners) == 0 || m.Owners[0].Kind == "Node" {
		return "pod", m.Name
	}
	kind, name = m.Owners[0].Kind, m.Owners[0].Name
	if hash := m.Labels["pod-template-hash"]; kind == "ReplicaSet" && hash != "" && strings.HasSuffix(name, "-"+hash) {
		return "Deployment", strings.TrimSuffix(name, "-"+hash)
	}
	if found := numbered.FindStringSubmatch(name); kind == "Job" && found != nil {
		return "CronJob", found[1]
	}
	return kind, name
}

// failing are the pods of one workload that do not work.
type failing struct {
	namespace, kind, name string

	pods, all int
	first     string // of the pods, by name
	why       string // of the first one
	since     time.Time
}

// ailing returns the workloads with pods that do not work. People want to hear of a Deployment once, not of 500 pods.
func ailing(pods map[string]pod, now time.Time) []*failing {
	found := map[string]*failing{}
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
			continue
		}
		kind, name := p.workload()
		id := p.Metadata.Namespace + "/" + name
		w := found[id]
		if w == nil {
			w = &failing{namespace: p.Metadata.Namespace, kind: kind, name: name}
			found[id] = w
		}
		w.all++
		why, since := p.ailment(now)
		if why == "" {
			continue
		}
		if w.pods++; w.first == "" {
			w.first, w.why = p.Metadata.Name, why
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

func (w *failing) tell(f *component.Faults) {
	who := fmt.Sprintf("pod %s in %s", w.name, w.namespace)
	if w.kind != "pod" {
		who = fmt.Sprintf("%d of %d pods of %s %s in %s", w.pods, w.all, w.kind, w.name, w.namespace)
	}
	c := f.Add("kubernetes-pod-failing", "kubernetes/pod/"+w.namespace+"/"+w.name,
		component.Names{"POD": w.first, "NAMESPACE": w.namespace}, who+": "+w.why)
	c.Since = w.since
	if w.namespace == "kube-system" {
		c.Severity = api.Major
	}
}
