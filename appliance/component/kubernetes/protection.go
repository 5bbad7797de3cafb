package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

const (
	controllerMemory = 2048  // MiB for the platform on a controller, with the store and the API server
	podPIDs          = 16384 // default limit of each pod
	podsCgroup       = "sys/fs/cgroup/kubepods.slice"

	// If memory runs out, the kernel kills pods first, then the control plane of Kubernetes, and then its store.
	controlOOMScore = "OOMScoreAdjust=-700"
)

// protection has the inputs of the limits that keep workloads from stopping the platform.
type protection struct {
	protected      bool // kubernetes.protectHosts, or its default
	memory         int  // MiB of the host
	platform       int  // MiB that the platform and Ceph need
	withVMs        bool // the reservation includes the memory of VMs
	tasks          int  // the kernel's limit of processes and threads; 0: unknown
	staticPolicies bool // the API server can load admission policies from files
	takenPorts     []images.Port
	loopbackPorts  []images.Port
}

// protectionOf returns the part of the protection that depends only on the configuration and the memory in bytes.
func (a *Agent) protectionOf(c *spec.Config, memory int64) protection {
	p := protection{memory: int(memory >> 20), platform: platformMemory,
		withVMs: c.OpenStack != nil && a.RunsWorkloads, staticPolicies: a.hasStaticPolicies()}
	p.takenPorts, p.loopbackPorts = a.hostPorts(c)
	if a.Store != nil {
		p.platform = controllerMemory
	}
	if a.Storage != nil {
		p.platform += int(a.Storage(c, memory) >> 20)
	}
	return p
}

// reservedMemory returns the MiB that are not available to pods.
func (p plan) reservedMemory() int {
	set := min(p.spec.Kubelet.ReservedMemory(), p.memory/4*3) // the kubelet does not start with more than there is
	switch {
	case p.withVMs:
		return max(p.reserved, set)
	case set > 0:
		return set
	case p.protected:
		return min(p.platform, p.memory/2)
	}
	return p.reserved
}

// limitPods adds the limits to the kubelet's configuration. It enforces the reservations on the cgroup of all pods.
func (p plan) limitPods(settings kube.Object) {
	reserved := kube.Object{}
	if memory := p.reservedMemory(); memory > 0 {
		reserved["memory"] = fmt.Sprintf("%dMi", memory)
	}
	if p.tasks > 0 {
		reserved["pid"] = strconv.Itoa(p.tasks / 8)
	}
	if len(reserved) > 0 {
		settings["systemReserved"] = reserved
	}
	if k := p.spec.Kubelet; k != nil && k.PodPidsLimit > 0 {
		settings["podPidsLimit"] = k.PodPidsLimit
	} else if p.protected {
		settings["podPidsLimit"] = podPIDs
	}
}

// maxTasks returns the number of PIDs as the kubelet determines it.
func (a *Agent) maxTasks() int {
	return int(min(a.number("proc/sys/kernel/pid_max", ""), a.number("proc/sys/kernel/threads-max", "")))
}

// number returns the number after a prefix in a file of the kernel; 0 if there is none, as for "max".
func (a *Agent) number(path, prefix string) int64 {
	text, _ := os.ReadFile(filepath.Join("/", a.Root, path)) // a kernel may not have the cgroup controller
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, prefix); found {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return n
		}
	}
	return 0
}

// findFilling reports pods that approach the limits of their common cgroup, or the PID limit of their own. The host
// still has the reserved memory then, so its own alarms stay clear.
func (a *Agent) findFilling(_ context.Context, _ *spec.Config, f *component.Faults) error {
	percent := func(cgroup, resource string, reclaimable int64) float64 {
		limit := a.number(cgroup+"/"+resource+".max", "")
		if limit == 0 {
			return 0
		}
		return 100 * float64(a.number(cgroup+"/"+resource+".current", "")-reclaimable) / float64(limit)
	}
	cache := a.number(podsCgroup+"/memory.stat", "inactive_file ") // the kubelet's evictions use the same figure
	used := percent(podsCgroup, "memory", cache)
	resource := "memory"
	if pids := percent(podsCgroup, "pids", 0); pids > used {
		used = pids
		resource = "process IDs"
	}
	text := fmt.Sprintf("the pods of %s use %.0f %% of their %s", f.Node, used, resource)
	for name, cgroup := range a.podCgroups {
		if pids := percent(cgroup, "pids", 0); pids > used {
			used = pids
			text = fmt.Sprintf("pod %s on %s uses %.0f %% of its process IDs", name, f.Node, pids)
		}
	}
	f.Measure("kubernetes-node-filling", f.Host, nil, used, text)
	return nil
}

// podCgroups yields the names of this host's pods, each with the cgroup that it would have in each QoS class. It needs
// no API server, because the kubelet names a pod's log directory NAMESPACE_NAME_UID.
func (a *Agent) podCgroups(yield func(name, cgroup string) bool) {
	pods, _ := os.ReadDir(filepath.Join("/", a.Root, "var/log/pods")) // missing: no pod has run
	for _, pod := range pods {
		namespace, rest, _ := strings.Cut(pod.Name(), "_")
		name, uid, _ := strings.Cut(rest, "_")
		for _, class := range []string{
			"kubepods", "kubepods-burstable.slice/kubepods-burstable", "kubepods-besteffort.slice/kubepods-besteffort",
		} {
			if !yield(namespace+"/"+name, podsCgroup+"/"+class+"-pod"+strings.ReplaceAll(uid, "-", "_")+".slice") {
				return
			}
		}
	}
}
