package loadbalancer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/images"
)

// Service is the subset of a core/v1 Service that load balancing needs.
type Service struct {
	Metadata struct {
		kube.Meta
		Created time.Time     `json:"creationTimestamp"`
		Writers []kube.Writer `json:"managedFields"`
	} `json:"metadata"`
	Spec struct {
		Type    string `json:"type"`
		Class   string `json:"loadBalancerClass"`
		Address string `json:"loadBalancerIP"`
		Traffic string `json:"externalTrafficPolicy"`
		Ports   []struct {
			Port     int    `json:"port"`
			Protocol string `json:"protocol"`
		} `json:"ports"`
	} `json:"spec"`
	Status struct {
		Balancer struct {
			Ingress []struct {
				IP string `json:"ip"`
			} `json:"ingress"`
		} `json:"loadBalancer"`
		Conditions []kube.Condition `json:"conditions"`
	} `json:"status"`
}

func (s *Service) key() string { return s.Metadata.Namespace + "/" + s.Metadata.Name }

// Addresses returns the addresses in the service's status.
func (s *Service) Addresses() (list []string) {
	for _, i := range s.Status.Balancer.Ingress {
		list = append(list, i.IP)
	}
	return list
}

// portsErrorCondition is the Kubernetes condition type for a service whose ports are in use.
const portsErrorCondition = "LoadBalancerPortsError"

// condition returns the condition that Roost has set, of which there is at most one.
func (s *Service) condition() kube.Condition {
	for _, c := range s.Status.Conditions {
		if c.Type == portsErrorCondition && c.Status == "True" || c.Type == poolCondition {
			return c
		}
	}
	return kube.Condition{}
}

// balancerNode is a node that may receive service traffic.
type balancerNode struct {
	name, address string
	ready         bool
}

// assignment is the desired status of a service.
type assignment struct {
	service   Service
	addresses []string
	condition kube.Condition // its message is why the service cannot be reached
}

// balancerAddresses are the addresses at which services are reached.
type balancerAddresses struct {
	nodes []balancerNode
	site  string // the site's address; empty: it is not assigned

	pool    []netip.Addr
	ingress string // the pool's address for the ingress controller, if it has one
	holder  string // the node that holds the site's address and the pool; empty: unknown
}

// assigned reports whether a service has addresses from Roost. The addresses alone cannot tell, because all those of
// the nodes may have changed since. They still count, because a client can clear the managed fields.
func (a balancerAddresses) assigned(s *Service) bool {
	have := s.Addresses()
	return len(have) > 0 && slices.ContainsFunc(s.Metadata.Writers, func(w kube.Writer) bool {
		return w.Manager == "roost" && w.Fields.Status.Balancer.Ingress != nil
	}) || slices.ContainsFunc(a.nodes, func(n balancerNode) bool { return slices.Contains(have, n.address) })
}

// of returns the addresses of a service. endpoints lists the nodes with its ready pods.
func (a balancerAddresses) of(s *Service, endpoints []string) (list []string) {
	local := s.Spec.Traffic == "Local"
	for _, n := range a.nodes {
		if n.ready && (!local || slices.Contains(endpoints, n.name)) {
			list = append(list, n.address)
		}
	}
	slices.Sort(list)
	if a.site != "" && (!local || slices.Contains(endpoints, a.holder)) {
		list = slices.Insert(list, 0, a.site)
	}
	return list
}

// balance assigns addresses to services. It skips services of other load balancers: those with a class, or
// with only foreign addresses. New services are left to such controllers for a grace period. endpoints lists the
// nodes with ready pods for each service with externalTrafficPolicy Local.
func balance(
	services []Service,
	addresses balancerAddresses,
	host []images.Port,
	endpoints map[string][]string,
	now time.Time,
) (out []assignment) {
	taken := map[string]string{} // services of other load balancers, by address
	services = slices.DeleteFunc(slices.Clone(services), func(s Service) bool {
		have := s.Addresses()
		foreign := s.Spec.Type != "LoadBalancer" || s.Spec.Class != "" ||
			len(have) > 0 && !addresses.assigned(&s) && s.condition().Type != poolCondition ||
			len(have) == 0 && now.Sub(s.Metadata.Created) < otherBalancerGrace
		for _, address := range have {
			if foreign {
				taken[address] = "service " + s.key()
			}
		}
		return foreign
	})
	slices.SortFunc(services, func(a, b Service) int {
		return cmp.Or(
			cmp.Compare(min(len(b.Addresses()), 1), min(len(a.Addresses()), 1)),
			a.Metadata.Created.Compare(b.Metadata.Created),
			cmp.Compare(a.key(), b.key()),
		)
	})
	owners := map[string]string{} // by port
	var pooled []Service
	for _, s := range services {
		if addresses.usesPool(&s) {
			pooled = append(pooled, s)
			continue
		}
		v := assignment{service: s}
		refused := ""
		for _, p := range s.Spec.Ports {
			port := fmt.Sprintf("%d/%s", p.Port, strings.ToLower(p.Protocol))
			if owner := owners[port]; owner != "" {
				refused = fmt.Sprintf("port %s of the nodes is taken by service %s", port, owner)
			} else if unit, taken := Listens(host, p.Port, p.Protocol); taken {
				refused = fmt.Sprintf("port %s is in use by the host (%s)", port, unit)
			}
		}
		if refused != "" {
			v.condition = kube.Condition{Type: portsErrorCondition, Status: "True", Reason: "PortInUse",
				Message: refused}
		} else {
			for _, p := range s.Spec.Ports {
				owners[fmt.Sprintf("%d/%s", p.Port, strings.ToLower(p.Protocol))] = s.key()
			}
			v.addresses = addresses.of(&s, endpoints[s.key()])
			if len(v.addresses) == 0 && addresses.pool != nil { // without any, it would move to the pool
				v.addresses = s.Addresses()
			}
		}
		out = append(out, v)
	}
	return append(out, addresses.allocate(pooled, taken, endpoints)...)
}

const otherBalancerGrace = 10 * time.Second

// Listens reports whether the host itself uses a port on its external addresses, and which unit does.
func Listens(host []images.Port, port int, protocol string) (unit string, taken bool) {
	for _, p := range host {
		first, last := p.Range()
		if !p.Local && strings.EqualFold(p.Protocol, protocol) && first <= port && port <= last {
			return p.Unit, true
		}
	}
	return "", false
}
