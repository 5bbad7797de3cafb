package kubernetes

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

// Roost's admission policies are static manifests of the API server, not objects of the cluster. They apply from its
// first request, nobody can delete them, and they do not outlive a rollback. It rereads them when they change.
var (
	//go:embed admission/validating.yaml
	validatingPolicies string
	//go:embed admission/mutating.yaml
	mutatingPolicies string
)

const (
	validatingDir = runDir + "/admission/validating"
	mutatingDir   = runDir + "/admission/mutating"
)

// hasStaticPolicies reports whether the release's API server would start with static manifests.
func (a *Agent) hasStaticPolicies() bool {
	n, err := minor(a.version())
	return err == nil && n >= 37
}

// platformPorts returns the ports of every image, which declares only those of its components to the host.
func platformPorts() (list []images.Port) {
	for _, n := range []int{22, api.Port, 7444, 7446, 8069} {
		list = append(list, images.Port{Number: n, Protocol: "tcp"})
	}
	for _, n := range []int{67, 68, 69, 319, 320, 546, 547, 4011, 7445, 7446} {
		list = append(list, images.Port{Number: n, Protocol: "udp"})
	}
	return list
}

// platformLoopbackPorts is like [platformPorts], for the loopback interface: the resolver and upsd.
func platformLoopbackPorts() []images.Port {
	return []images.Port{
		{Number: 53, Protocol: "tcp"}, {Number: 53, Protocol: "udp"}, {Number: 3493, Protocol: "tcp"},
	}
}

// balancerPorts returns the ports that a LoadBalancer service cannot have at the hosts' addresses.
func (p plan) balancerPorts() []images.Port {
	if !p.protected {
		return p.takenPorts
	}
	return append(platformPorts(), p.takenPorts...)
}

// hostPorts returns the ports on which components serve others, and the fixed ones on the loopback interface. Those of
// components that are switched off are free.
func (a *Agent) hostPorts(c *spec.Config) (public, loopback []images.Port) {
	for _, part := range a.Image {
		if part.Name == "ceph" && c.Ceph == nil || strings.HasPrefix(part.Name, "openstack") && c.OpenStack == nil ||
			part.Name == ingressPart && c.Kubernetes.Disables(spec.AddonIngress) || part.Name == poolPart {
			continue
		}
		for _, port := range part.Ports {
			if !port.Local {
				public = append(public, port)
			} else if first, last := port.Range(); first == last {
				loopback = append(loopback, port)
			}
		}
	}
	return public, loopback
}

// portRanges returns a CEL map from protocols to the first and last port of each range.
func portRanges(ports []images.Port) string {
	ranges := map[string][]string{}
	for _, p := range ports {
		first, last := p.Range()
		ranges[p.Protocol] = append(ranges[p.Protocol], fmt.Sprintf("[%d, %d]", first, last))
	}
	return fmt.Sprintf("{'TCP': dyn([%s]), 'UDP': dyn([%s])}",
		strings.Join(ranges["tcp"], ", "), strings.Join(ranges["udp"], ", "))
}

// policyFiles returns the static manifests. Without protection they only warn.
func (p plan) policyFiles() []component.File {
	if !p.control || !p.staticPolicies {
		return nil
	}
	action := "Warn"
	if p.protected {
		action = "Deny"
	}
	values := strings.NewReplacer("{{ranges}}", portRanges(append(platformPorts(), p.takenPorts...)),
		"{{loopback}}", portRanges(append(platformLoopbackPorts(), p.loopbackPorts...)),
		"{{action}}", action, "{{protected}}", strconv.FormatBool(p.protected))
	return []component.File{
		{Path: validatingDir + "/roost.yaml", Mode: 0o644, Text: values.Replace(validatingPolicies)},
		{Path: mutatingDir + "/roost.yaml", Mode: 0o644, Text: values.Replace(mutatingPolicies)},
	}
}

// policyPlugins returns the entries of the admission configuration that load the static manifests.
func (p plan) policyPlugins() []any {
	if !p.staticPolicies {
		return nil
	}
	plugin := func(name, dir string) kube.Object {
		return kube.Object{"name": name, "configuration": kube.Object{
			"apiVersion": "apiserver.config.k8s.io/v1", "kind": name + "Configuration", "staticManifestsDir": "/" + dir,
		}}
	}
	return []any{plugin("ValidatingAdmissionPolicy", validatingDir), plugin("MutatingAdmissionPolicy", mutatingDir)}
}
