package kube

import (
	"encoding/json"
	"slices"
	"time"
)

// PodDescription is the part of a Pod that may leave the site. It declares each field that it keeps, so it has none
// that a later version of Kubernetes adds. It omits those in which users put secrets: annotations, the values of
// variables, commands and arguments, the requests of probes and hooks, the options of volumes, and the last output of
// containers.
type PodDescription struct {
	Metadata Meta `json:"metadata"`
	Spec     struct {
		NodeName       string                 `json:"nodeName,omitempty"`
		NodeSelector   map[string]string      `json:"nodeSelector,omitempty"`
		Affinity       json.RawMessage        `json:"affinity,omitempty"` // it has only selectors of labels
		Tolerations    []Toleration           `json:"tolerations,omitempty"`
		PriorityClass  string                 `json:"priorityClassName,omitempty"`
		ServiceAccount string                 `json:"serviceAccountName,omitempty"`
		RestartPolicy  string                 `json:"restartPolicy,omitempty"`
		HostNetwork    bool                   `json:"hostNetwork,omitempty"`
		InitContainers []containerDescription `json:"initContainers,omitempty"`
		Containers     []containerDescription `json:"containers"`
		Volumes        []volumeDescription    `json:"volumes,omitempty"`
	} `json:"spec"`
	Status struct {
		Phase          string              `json:"phase"`
		Reason         string              `json:"reason,omitempty"`
		Message        string              `json:"message,omitempty"`
		QOSClass       string              `json:"qosClass,omitempty"`
		PodIP          string              `json:"podIP,omitempty"`
		Conditions     []PodCondition      `json:"conditions,omitempty"`
		InitContainers []statusDescription `json:"initContainerStatuses,omitempty"`
		Containers     []statusDescription `json:"containerStatuses,omitempty"`
	} `json:"status"`
}

// IsFine reports whether the pod is ready, or has succeeded.
func (p *PodDescription) IsFine() bool {
	return p.Status.Phase == "Succeeded" || slices.ContainsFunc(p.Status.Conditions, func(c PodCondition) bool {
		return c.Type == "Ready" && c.Status == "True"
	})
}

type named struct {
	Name string `json:"name"`
}

type containerDescription struct {
	Name          string  `json:"name"`
	Image         string  `json:"image"`
	PullPolicy    string  `json:"imagePullPolicy,omitempty"`
	RestartPolicy string  `json:"restartPolicy,omitempty"`
	Variables     []named `json:"env,omitempty"`
	Ports         []struct {
		Port     int    `json:"containerPort"`
		HostPort int    `json:"hostPort,omitempty"`
		Protocol string `json:"protocol,omitempty"`
	} `json:"ports,omitempty"`
	Resources struct {
		Requests map[string]string `json:"requests,omitempty"`
		Limits   map[string]string `json:"limits,omitempty"`
	} `json:"resources,omitzero"`
	Mounts []struct {
		Name     string `json:"name"`
		Path     string `json:"mountPath"`
		ReadOnly bool   `json:"readOnly,omitempty"`
	} `json:"volumeMounts,omitempty"`
	Startup   *probeDescription `json:"startupProbe,omitempty"`
	Liveness  *probeDescription `json:"livenessProbe,omitempty"`
	Readiness *probeDescription `json:"readinessProbe,omitempty"`
}

type probeDescription struct {
	Delay    int `json:"initialDelaySeconds,omitempty"`
	Period   int `json:"periodSeconds,omitempty"`
	Timeout  int `json:"timeoutSeconds,omitempty"`
	Failures int `json:"failureThreshold,omitempty"`
}

type volumeDescription struct {
	Name  string `json:"name"`
	Claim *struct {
		Name string `json:"claimName"`
	} `json:"persistentVolumeClaim,omitempty"`
	HostPath *struct {
		Path string `json:"path"`
	} `json:"hostPath,omitempty"`
	ConfigMap *named    `json:"configMap,omitempty"`
	Secret    *struct{} `json:"secret,omitempty"`
	EmptyDir  *struct{} `json:"emptyDir,omitempty"`
	Projected *struct{} `json:"projected,omitempty"`
}

type statusDescription struct {
	Name     string           `json:"name"`
	ImageID  string           `json:"imageID,omitempty"`
	Ready    bool             `json:"ready"`
	Restarts int              `json:"restartCount"`
	State    stateDescription `json:"state,omitzero"`
	Last     stateDescription `json:"lastState,omitzero"`
}

type stateDescription struct {
	Waiting *waitDescription `json:"waiting,omitempty"`
	Running *struct {
		Started time.Time `json:"startedAt,omitzero"`
	} `json:"running,omitempty"`
	Terminated *Termination `json:"terminated,omitempty"`
}

type waitDescription struct {
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// PostStartHookError is the reason of a container whose hook has failed. Its message quotes the hook's command and
// output, which may have secrets.
const PostStartHookError = "PostStartHookError"

// MarshalJSON omits the message of [PostStartHookError].
func (w waitDescription) MarshalJSON() ([]byte, error) {
	if w.Reason == PostStartHookError {
		w.Message = ""
	}
	type plain waitDescription
	return json.Marshal(plain(w))
}

// EventDescription is the part of an Event (core/v1) that may leave the site.
type EventDescription struct {
	Metadata struct {
		Namespace string `json:"namespace"`
		Name      string `json:"name"`
	} `json:"metadata"`
	Object struct {
		Kind string `json:"kind"`
		Name string `json:"name"`
	} `json:"involvedObject"`
	Type    string    `json:"type"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Count   int       `json:"count,omitempty"`
	First   time.Time `json:"firstTimestamp,omitzero"`
	Last    time.Time `json:"lastTimestamp,omitzero"`
	// The scheduler and other users of events.k8s.io set these instead.
	Time   time.Time `json:"eventTime,omitzero"`
	Series struct {
		Count int       `json:"count"`
		Last  time.Time `json:"lastObservedTime"`
	} `json:"series,omitzero"`
}

// MarshalJSON omits the message of a probe or a hook, which can have its command, its URL or its output.
func (e EventDescription) MarshalJSON() ([]byte, error) {
	switch e.Reason {
	case "Unhealthy", "ProbeWarning", "FailedPostStartHook", "FailedPreStopHook":
		e.Message = ""
	}
	type plain EventDescription
	return json.Marshal(plain(e))
}

// Meta returns the names of the event.
func (e *EventDescription) Meta() Meta {
	return Meta{Namespace: e.Metadata.Namespace, Name: e.Metadata.Name}
}
