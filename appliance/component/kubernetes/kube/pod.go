package kube

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// IsReady reports whether the pod is ready.
func (p *Pod) IsReady() bool { return p.Metadata.Deleted.IsZero() && p.HasCondition("Ready") }

// HasCondition reports whether the pod's condition of a type is true.
func (p *Pod) HasCondition(kind string) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c PodCondition) bool {
		return c.Type == kind && c.Status == "True"
	})
}

// PodCondition is one of the conditions of a pod (core/v1).
type PodCondition struct {
	Type    string    `json:"type"`
	Status  string    `json:"status"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Since   time.Time `json:"lastTransitionTime"`
}

// ContainerState is the subset of a core/v1 ContainerStatus that alarms need.
type ContainerState struct {
	Name     string `json:"name"`
	Image    string `json:"image"`
	Restarts int    `json:"restartCount"`
	Started  bool   `json:"started"`
	Ready    bool   `json:"ready"`
	State    struct {
		Waiting *struct {
			Reason  string `json:"reason"`
			Message string `json:"message"`
		} `json:"waiting"`
		Terminated *Termination `json:"terminated"`
	} `json:"state"`
	Last struct {
		Terminated *Termination `json:"terminated"`
	} `json:"lastState"`
}

// Termination is the end of a container. It omits the message, which is output of the container.
type Termination struct {
	Reason   string    `json:"reason"`
	Code     int       `json:"exitCode"`
	Signal   int       `json:"signal,omitempty"`
	Finished time.Time `json:"finishedAt"`
}

// Unschedulable returns the PodScheduled condition of an unschedulable pod; nil for other pods.
func (p *Pod) Unschedulable() *PodCondition {
	for i, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Status == "False" && c.Reason == "Unschedulable" {
			return &p.Status.Conditions[i]
		}
	}
	return nil
}

// cronJobName matches the name of a Job that a CronJob created, which ends with the time in minutes.
var cronJobName = regexp.MustCompile(`^(.+)-[0-9]{8,}$`)

// Workload returns the workload that owns a pod, such as a Deployment, or the pod itself if it has no owner.
func (p *Pod) Workload() (kind, name string) {
	m := p.Metadata
	if len(m.Owners) == 0 || m.Owners[0].Kind == "Node" {
		return "pod", m.Name
	}
	kind = m.Owners[0].Kind
	name = m.Owners[0].Name
	if hash := m.Labels["pod-template-hash"]; kind == "ReplicaSet" && hash != "" && strings.HasSuffix(name, "-"+hash) {
		return "Deployment", strings.TrimSuffix(name, "-"+hash)
	}
	if found := cronJobName.FindStringSubmatch(name); kind == "Job" && found != nil {
		return "CronJob", found[1]
	}
	return kind, name
}

// Pod is the subset of a Pod that policies, alarms and metrics need.
type Pod struct {
	Metadata Meta `json:"metadata"`
	Spec     struct {
		NodeName            string      `json:"nodeName"`
		HostNetwork         bool        `json:"hostNetwork"`
		HostPID             bool        `json:"hostPID"`
		HostIPC             bool        `json:"hostIPC"`
		Containers          []Container `json:"containers"`
		InitContainers      []Container `json:"initContainers"`
		EphemeralContainers []Container `json:"ephemeralContainers"`
		Volumes             []struct {
			HostPath *struct{} `json:"hostPath"`
			Claim    *struct {
				Name string `json:"claimName"`
			} `json:"persistentVolumeClaim"`
		} `json:"volumes"`
		Tolerations []Toleration `json:"tolerations"`
	} `json:"spec"`
	Status struct {
		Phase          string           `json:"phase"`
		Reason         string           `json:"reason"`
		PodIP          string           `json:"podIP"`
		Conditions     []PodCondition   `json:"conditions"`
		Containers     []ContainerState `json:"containerStatuses"`
		InitContainers []ContainerState `json:"initContainerStatuses"`
	} `json:"status"`
}

// Container is a container in the spec of a pod.
type Container struct {
	Name string `json:"name"`
	// Always makes an init container a sidecar, which runs as long as the pod
	RestartPolicy string `json:"restartPolicy"`
	Ports         []struct {
		Name          string `json:"name"`
		ContainerPort int    `json:"containerPort"`
		Protocol      string `json:"protocol"`
	} `json:"ports"`
	Security struct {
		Privileged   bool `json:"privileged"`
		Capabilities struct {
			Add []string `json:"add"`
		} `json:"capabilities"`
	} `json:"securityContext"`
}
