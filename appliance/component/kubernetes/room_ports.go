package kubernetes

import (
	"context"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

// podPorts is the subset of a pod that the policy roost-pod-ports reads.
type podPorts struct {
	Metadata kube.Meta
	Spec     struct {
		HostNetwork                bool
		Containers, InitContainers []struct{ Ports []containerPort }
	}
}

type containerPort struct {
	HostPort         int
	HostIP, Protocol string
}

// withRefusedPod returns a measured room with the first pod that the protection would refuse, or the zero value after
// an error. Each server checks the pods of all nodes, because its own configuration decides which ports it refuses.
func (a *Agent) withRefusedPod(ctx context.Context, c *spec.Config, measured room) (room, error) {
	p, err := a.plan(c)
	if err != nil {
		return room{}, err
	}
	if !p.control || !p.staticPolicies {
		return measured, nil
	}
	var pods kube.List[podPorts]
	r := &reconciler{Agent: a, plan: p}
	listPods := func(client *kube.Client) error { return client.Get(ctx, "/api/v1/pods", &pods) }
	if err := r.withClient(certRoost, listPods); err != nil {
		return room{}, err
	}
	if i := slices.IndexFunc(pods.Items, p.refusesPod); i >= 0 {
		measured.refusedPod = pods.Items[i].Metadata.Namespace + "/" + pods.Items[i].Metadata.Name
	}
	return measured, nil
}

// refusesPod decides like the policy roost-pod-ports in admission/validating.yaml.
func (p plan) refusesPod(pod podPorts) bool {
	if pod.Spec.HostNetwork {
		return false
	}
	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		if slices.ContainsFunc(c.Ports, p.refusesPort) {
			return true
		}
	}
	return false
}

func (p plan) refusesPort(port containerPort) bool {
	if port.HostPort == 0 {
		return false
	}
	refused := append(platformPorts(), p.takenPorts...)
	if ip := port.HostIP; ip == "" || strings.HasPrefix(ip, "0.") || strings.HasPrefix(ip, "127.") {
		refused = slices.Concat(refused, platformLoopbackPorts(), p.loopbackPorts)
	}
	return slices.ContainsFunc(refused, func(own images.Port) bool {
		first, last := own.Range()
		return strings.EqualFold(own.Protocol, port.Protocol) && first <= port.HostPort && port.HostPort <= last
	})
}
