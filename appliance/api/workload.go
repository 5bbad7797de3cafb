package api

import (
	"fmt"
	"strings"
	"time"
)

// Kinds of workloads.
const (
	WorkloadVM  = "vm"
	WorkloadPod = "pod"
)

// MaxWorkloads is the number of workloads of each kind that a site lists.
const MaxWorkloads = 3000

// Workloads is the inventory of a site's VMs and pods. It is read on demand, and is not stored.
type Workloads struct {
	Items   []Workload       `json:"items"`   // sorted by host, kind, project and name
	Sources []WorkloadSource `json:"sources"` // one for each kind that the site runs
}

// Workload is a VM or a pod.
type Workload struct {
	Kind string `json:"kind" enum:"vm,pod"` // kind of the workload
	Name string `json:"name"`               // name that its user chose; that of a VM need not be unique
	// Path by which alarms name it: openstack/machine/UUID or kubernetes/pod/NAMESPACE/NAME.
	Entity string `json:"entity"`
	// Path by which alarms name all pods of its Deployment or other owner: kubernetes/pod/NAMESPACE/OWNER.
	Owner   string `json:"owner,omitempty"`
	Project string `json:"project"`        // project of a VM, or namespace of a pod
	Host    string `json:"host,omitempty"` // name of its host; absent if it is not scheduled

	State string `json:"state"`          // nova's vm_state, or a pod's status as kubectl get pods prints it
	Task  string `json:"task,omitempty"` // nova's task_state
	// Reason why a pod is not ready; absent if it is.
	Unready   string `json:"unready,omitempty"`
	Temporary bool   `json:"temporary,omitempty"` // the pod is of a Job, which ends by itself
	CPUs      int    `json:"cpus,omitempty"`      // virtual CPUs of a VM
	Memory    int64  `json:"memory,omitempty"`    // memory of a VM in bytes

	Restarts  int       `json:"restarts,omitempty"` // restarts of a pod's containers, as kubectl counts them
	Restarted time.Time `json:"restarted,omitzero"` // time at which the last of those containers ended

	Migration *Migration      `json:"migration,omitempty"` // migration of a VM that is in progress
	Alarms    []WorkloadAlarm `json:"alarms,omitempty"`    // its three most severe alarms that are not shelved
}

// Status returns the state, and the task if there is one.
func (w Workload) Status() string {
	if w.Task == "" {
		return w.State
	}
	return w.State + ", " + strings.ReplaceAll(w.Task, "_", " ")
}

// Migration is a move of a VM to another host.
type Migration struct {
	Type    string    `json:"type"`             // live-migration, migration, resize or evacuation
	Source  string    `json:"source"`           // name of the host that the VM leaves
	Target  string    `json:"target,omitempty"` // name of its next host; absent until that is chosen
	Status  string    `json:"status"`           // nova's status, such as queued, preparing or running
	Started time.Time `json:"started,omitzero"` // time of the request

	MemoryTotal int64 `json:"memoryTotal,omitempty"` // bytes of memory to copy; only in a live migration
	// Bytes copied so far. It can exceed the total, because pages that the VM changes are copied again.
	MemoryProcessed int64 `json:"memoryProcessed,omitempty"`
	MemoryRemaining int64 `json:"memoryRemaining,omitempty"` // bytes that are not copied yet
}

// Percent returns the share of the memory that is on the target, as nova computes it; 0 if that is unknown.
func (m *Migration) Percent() int64 {
	if m.MemoryTotal <= 0 {
		return 0
	}
	return max(0, 100*(m.MemoryTotal-m.MemoryRemaining)/m.MemoryTotal)
}

// WorkloadAlarm is an active alarm on a workload.
type WorkloadAlarm struct {
	ID       string   `json:"id"`       // ID of the alarm
	Name     string   `json:"name"`     // its kind, or the name of a custom alarm
	Severity Severity `json:"severity"` // its severity
}

// WorkloadSource describes how current and complete the list of one kind is.
type WorkloadSource struct {
	Kind    string    `json:"kind" enum:"vm,pod"` // kind of its workloads
	Host    string    `json:"host,omitempty"`     // name of the host that was queried
	Updated time.Time `json:"updated,omitzero"`   // time of the last successful query; absent if there was none
	// Reason why the last query failed. The workloads are then those of the time in updated.
	Error     string `json:"error,omitempty"`
	Truncated bool   `json:"truncated,omitempty"` // there are more than 3000 workloads, and the others are omitted
}

// Warning describes why the list of this kind is missing, stale or incomplete. It is empty if the list is current.
func (s WorkloadSource) Warning(now time.Time) string {
	noun := "pods"
	command := "kubectl get pods --all-namespaces"
	if s.Kind == WorkloadVM {
		noun = "VMs"
		command = "openstack server list --all-projects"
	}
	switch {
	case s.Error != "" && s.Updated.IsZero():
		return fmt.Sprintf("cannot list %s: %s; run roost site status", noun, s.Error)
	case s.Error != "":
		return fmt.Sprintf("the list of %s is stale, last read %s ago: %s; run roost site status",
			noun, max(0, now.Sub(s.Updated)).Round(time.Second), s.Error)
	case s.Truncated:
		return fmt.Sprintf("only %d of the site's %s are listed; run %s", MaxWorkloads, noun, command)
	}
	return ""
}
