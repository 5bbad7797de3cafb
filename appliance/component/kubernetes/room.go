package kubernetes

import (
	"context"
	"net/url"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/loadbalancer"
	"roost/appliance/spec"
)

// A node of a cluster without kubernetes.protectHosts reports whether the setting would disturb its pods. The site
// turns it on once no node has a blocker.

// usageLimit is the percentage of the remaining memory that pods may use. The rest is for their growth until the
// kubelet has restarted.
const usageLimit = 90

// memoryAmount is a list of resources.
type memoryAmount struct{ Memory string }

func (a memoryAmount) bytes() int64 { return kube.StorageAmount{Storage: a.Memory}.Bytes() }

// podRequests is the subset of a pod that the kubelet's admission counts.
type podRequests struct {
	Spec struct {
		Containers, InitContainers []struct {
			RestartPolicy string
			Resources     struct{ Requests memoryAmount }
		}
		Resources struct{ Requests memoryAmount }
		Overhead  memoryAmount
	}
	Status struct{ Phase string }
}

// bytes returns the pod's effective request, as in Kubernetes' "Sidecar Containers".
func (p podRequests) bytes() int64 {
	if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
		return 0
	}
	var running, starting int64
	for _, c := range p.Spec.InitContainers {
		starting = max(starting, running+c.Resources.Requests.bytes())
		if c.RestartPolicy == "Always" {
			running += c.Resources.Requests.bytes()
		}
	}
	for _, c := range p.Spec.Containers {
		running += c.Resources.Requests.bytes()
	}
	return max(running, starting, p.Spec.Resources.Requests.bytes()) + p.Spec.Overhead.bytes()
}

// room is the state of a node that decides whether it can be protected. Amounts of memory are in bytes.
type room struct {
	drained     bool  // its pods are elsewhere, or pending
	allocatable int64 // memory for pods, as the running kubelet reports it
	reserve     int64 // reserve that the protection adds
	requested   int64
	used        int64 // working set of all pods
	processes   int64 // processes of the largest pod that would get the default limit
	takesPort   bool  // a load balancer has a port of the platform at this node's address

	refusedPod string // NAMESPACE/NAME of a pod that this host's API server would not admit again
}

func (r room) blocker() api.ProtectionBlocker {
	remaining := r.allocatable - r.reserve
	switch {
	case r.drained || r.allocatable == 0:
		return api.ProtectionUnchecked
	case r.reserve > 0 && r.requested > remaining:
		return api.ProtectionRequests
	case r.reserve > 0 && r.used > remaining/100*usageLimit:
		return api.ProtectionUsage
	case r.processes >= podPIDs:
		return api.ProtectionProcesses
	case r.takesPort:
		return api.ProtectionPorts
	case r.refusedPod != "":
		return api.ProtectionHostPort
	}
	return ""
}

// roomVerdict is the result of the latest checks of a node's room.
type roomVerdict struct {
	last   api.ProtectionBlocker
	pod    string // the pod that causes it, if it is [api.ProtectionHostPort]
	passed int    // consecutive checks without a blocker
}

func (v *roomVerdict) record(r room) {
	v.last = r.blocker()
	v.pod = ""
	v.passed++
	if v.last != "" {
		v.passed = 0
	}
	if v.last == api.ProtectionHostPort {
		v.pod = r.refusedPod
	}
}

// blocker returns the blocker to report. One check does not prove that there is none: the scheduler may not have
// returned the pods of a node that was drained.
func (v *roomVerdict) blocker() api.ProtectionBlocker {
	if v.last == "" && v.passed < 2 {
		return api.ProtectionUnchecked
	}
	return v.last
}

// checkRoom records the node's blocker. It raises no alarm.
func (a *Agent) checkRoom(ctx context.Context, c *spec.Config, _ *component.Faults) (err error) {
	var r room
	if c.Kubernetes.ProtectHosts == nil && !*a.resolve(c.Kubernetes).ProtectHosts {
		r, err = a.measureRoom(ctx, c)
	}
	if err == nil && r.allocatable > 0 {
		r, err = a.withRefusedPod(ctx, c, r)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.protectionRoom.record(r)
	return err
}

// protectionBlocker returns why kubernetes.protectHosts must wait, or "".
func (a *Agent) protectionBlocker(c *spec.Config) (blocker api.ProtectionBlocker, pod string) {
	if c != nil && (!a.Wanted(c) || *a.resolve(c.Kubernetes).ProtectHosts) {
		return "", ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.protectionRoom.blocker(), a.protectionRoom.pod
}

// measureRoom returns the zero value after an error.
func (a *Agent) measureRoom(ctx context.Context, c *spec.Config) (room, error) {
	p, err := a.plan(c)
	if err != nil {
		return room{}, err
	}
	var node struct {
		cordon
		Status struct{ Allocatable memoryAmount }
	}
	pods := kube.List[podRequests]{}
	services := kube.List[loadbalancer.Service]{}
	err = a.asNode(c, func(client *kube.Client) error {
		if err := client.Get(ctx, kube.NodePath(a.Node), &node); err != nil {
			return err
		}
		own := url.QueryEscape("spec.nodeName=" + a.Node)
		if err := client.Get(ctx, "/api/v1/pods?fieldSelector="+own, &pods); err != nil {
			return err
		}
		return client.Get(ctx, "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer", &services)
	})
	if err != nil {
		return room{}, err
	}
	protected := p
	protected.protected = true
	out := room{
		drained: node.Metadata.Annotations[cordonAnnotation] != "", allocatable: node.Status.Allocatable.bytes(),
		reserve:   int64(protected.reservedMemory()-p.reservedMemory()) << 20,
		used:      a.number(podsCgroup+"/memory.current", "") - a.number(podsCgroup+"/memory.stat", "inactive_file "),
		takesPort: slices.ContainsFunc(services.Items, p.takesPlatformPort),
	}
	for _, pod := range pods.Items {
		out.requested += pod.bytes()
	}
	if k := p.spec.Kubelet; k == nil || k.PodPidsLimit == 0 {
		for _, cgroup := range a.podCgroups {
			out.processes = max(out.processes, a.number(cgroup+"/pids.current", ""))
		}
	}
	return out, nil
}

// takesPlatformPort reports whether a service would lose this node's address to the protection.
func (p plan) takesPlatformPort(s loadbalancer.Service) bool {
	if p.spec.Disables(spec.AddonLoadBalancer) || s.Spec.Class != "" || !slices.Contains(s.Addresses(), p.address) {
		return false
	}
	for _, port := range s.Spec.Ports {
		if _, taken := loadbalancer.Listens(platformPorts(), port.Port, port.Protocol); taken {
			return true
		}
	}
	return false
}
