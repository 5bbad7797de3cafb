package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/images"
)

// Without a pool (pool.go), services of type LoadBalancer get the node addresses, at which kube-proxy then accepts
// their traffic. This needs no other program and no additional address. The site's address comes first, because it
// outlives any host. Each port belongs to one service: its current owner, otherwise the oldest.
// Other services, and those that conflict with a port of the host itself, get no address, but an event and a condition
// with the reason.

// lbService is the subset of a core/v1 Service that load balancing needs.
type lbService struct {
	Metadata struct {
		meta
		Created time.Time `json:"creationTimestamp"`
		Writers []writer  `json:"managedFields"`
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
		Conditions []condition `json:"conditions"`
	} `json:"status"`
}

func (s *lbService) key() string { return s.Metadata.Namespace + "/" + s.Metadata.Name }

// addresses returns the addresses in the service's status.
func (s *lbService) addresses() (list []string) {
	for _, i := range s.Status.Balancer.Ingress {
		list = append(list, i.IP)
	}
	return list
}

// portsErrorCondition is the Kubernetes condition type for a service whose ports are in use.
const portsErrorCondition = "LoadBalancerPortsError"

// condition returns the condition that Roost has set, of which there is at most one.
func (s *lbService) condition() condition {
	for _, c := range s.Status.Conditions {
		if c.Type == portsErrorCondition && c.Status == "True" || c.Type == poolCondition {
			return c
		}
	}
	return condition{}
}

// balancerNode is a node that may receive service traffic.
type balancerNode struct {
	name, address string
	ready         bool
}

// lbAssignment is the desired status of a service.
type lbAssignment struct {
	service   lbService
	addresses []string
	condition condition // its message is why the service cannot be reached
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
func (a balancerAddresses) assigned(s *lbService) bool {
	have := s.addresses()
	return len(have) > 0 && slices.ContainsFunc(s.Metadata.Writers, func(w writer) bool {
		return w.Manager == "roost" && w.Fields.Status.Balancer.Ingress != nil
	}) || slices.ContainsFunc(a.nodes, func(n balancerNode) bool { return slices.Contains(have, n.address) })
}

// of returns the addresses of a service. endpoints lists the nodes with its ready pods.
func (a balancerAddresses) of(s *lbService, endpoints []string) (list []string) {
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
	services []lbService,
	addresses balancerAddresses,
	host []images.Port,
	endpoints map[string][]string,
	now time.Time,
) (out []lbAssignment) {
	taken := map[string]string{} // services of other load balancers, by address
	services = slices.DeleteFunc(slices.Clone(services), func(s lbService) bool {
		have := s.addresses()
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
	slices.SortFunc(services, func(a, b lbService) int {
		return cmp.Or(
			cmp.Compare(min(len(b.addresses()), 1), min(len(a.addresses()), 1)),
			a.Metadata.Created.Compare(b.Metadata.Created),
			cmp.Compare(a.key(), b.key()),
		)
	})
	owners := map[string]string{} // by port
	var pooled []lbService
	for _, s := range services {
		if addresses.usesPool(&s) {
			pooled = append(pooled, s)
			continue
		}
		v, refused := lbAssignment{service: s}, ""
		for _, p := range s.Spec.Ports {
			port := fmt.Sprintf("%d/%s", p.Port, strings.ToLower(p.Protocol))
			if owner := owners[port]; owner != "" {
				refused = fmt.Sprintf("port %s of the nodes is taken by service %s", port, owner)
			} else if unit, taken := listens(host, p.Port, p.Protocol); taken {
				refused = fmt.Sprintf("port %s is in use by the host (%s)", port, unit)
			}
		}
		if refused != "" {
			v.condition = condition{portsErrorCondition, "True", "PortInUse", refused}
		} else {
			for _, p := range s.Spec.Ports {
				owners[fmt.Sprintf("%d/%s", p.Port, strings.ToLower(p.Protocol))] = s.key()
			}
			v.addresses = addresses.of(&s, endpoints[s.key()])
			if len(v.addresses) == 0 && addresses.pool != nil { // without any, it would move to the pool
				v.addresses = s.addresses()
			}
		}
		out = append(out, v)
	}
	return append(out, addresses.allocate(pooled, taken, endpoints)...)
}

const otherBalancerGrace = 10 * time.Second

// listens reports whether the host itself uses a port on its external addresses, and which unit does.
func listens(host []images.Port, port int, protocol string) (unit string, taken bool) {
	for _, p := range host {
		first, last := p.Range()
		if !p.Local && strings.EqualFold(p.Protocol, protocol) && first <= port && port <= last {
			return p.Unit, true
		}
	}
	return "", false
}

// balanceServices updates the addresses of services. Like [reconciler.signRequests], it acts in the step's check.
func (b *reconciler) balanceServices(ctx context.Context) error {
	return b.withClient(certRoost, func(r *apiClient) error {
		controller := balancerController{
			API: r, SiteAddress: b.siteAddress(), Pool: b.spec.Pool(), IngressAddress: b.ingressAddress,
			ActiveNode: b.activeNode(), HostPorts: b.balancerPorts(), Now: b.Now, Log: b.Log,
		}
		return controller.sync(ctx)
	})
}

// balancerController gives addresses to the services of a cluster. Only the coordinator runs it.
type balancerController struct {
	API            *apiClient
	SiteAddress    string        // the site's address; empty: services do not get it
	Pool           []netip.Addr  // kubernetes.loadBalancerPool; nil: services get the addresses of the nodes
	IngressAddress string        // the pool's address for the ingress controller, if it has one
	ActiveNode     string        // the node that holds the site's address and the pool; empty: unknown
	HostPorts      []images.Port // ports that the hosts themselves use
	Now            func() time.Time
	Log            *slog.Logger
}

// sync runs one pass: it updates the addresses, conditions and events of the services.
func (c *balancerController) sync(ctx context.Context) error {
	list := struct {
		Items []lbService `json:"items"`
	}{}
	if err := c.API.get(ctx, "/api/v1/services", &list); err != nil {
		return err
	}
	if !slices.ContainsFunc(list.Items, func(s lbService) bool { return s.Spec.Type == "LoadBalancer" }) {
		return nil
	}
	nodes, err := balancerNodes(ctx, c.API)
	if err != nil {
		return err
	}
	endpoints := map[string][]string{}
	for _, s := range list.Items {
		if s.Spec.Type == "LoadBalancer" && s.Spec.Traffic == "Local" {
			if endpoints[s.key()], err = nodesOf(ctx, c.API, &s); err != nil {
				return err
			}
		}
	}
	addresses := balancerAddresses{nodes: nodes, site: c.SiteAddress, pool: c.Pool, ingress: c.IngressAddress,
		holder: c.ActiveNode}
	for _, v := range balance(list.Items, addresses, c.HostPorts, endpoints, c.Now()) {
		if err := c.updateServiceStatus(ctx, v); err != nil {
			c.Log.Warn("cannot set addresses of a service", "service", v.service.key(), "error", err)
		}
	}
	return nil
}

// unreachableServices returns why services cannot be reached, by namespace/name. It reads the conditions that
// [balancerController.sync] has set.
func unreachableServices(ctx context.Context, r *apiClient) (map[string]string, error) {
	services := list[lbService]{}
	err := r.get(ctx, "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer", &services)
	problems := map[string]string{}
	for _, s := range services.Items {
		if message := s.condition().Message; message != "" {
			problems[s.key()] = message
		}
	}
	return problems, err
}

// balancerNodes returns the nodes with an address. Nodes with the exclusion label count as not ready.
func balancerNodes(ctx context.Context, r *apiClient) (nodes []balancerNode, err error) {
	list := struct {
		Items []struct {
			Metadata meta `json:"metadata"`
			Status   struct {
				Conditions []condition   `json:"conditions"`
				Addresses  []nodeAddress `json:"addresses"`
			} `json:"status"`
		} `json:"items"`
	}{}
	if err := r.get(ctx, "/api/v1/nodes", &list); err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		_, excluded := n.Metadata.Labels["node.kubernetes.io/exclude-from-external-load-balancers"]
		ready := !excluded && slices.ContainsFunc(n.Status.Conditions, func(c condition) bool {
			return c.Type == "Ready" && c.Status == "True"
		})
		for _, a := range n.Status.Addresses {
			if a.Type == "InternalIP" {
				nodes = append(nodes, balancerNode{n.Metadata.Name, a.Address, ready})
			}
		}
	}
	return nodes, nil
}

// nodesOf returns the nodes on which pods of a service are ready.
func nodesOf(ctx context.Context, r *apiClient, s *lbService) (nodes []string, err error) {
	list := struct {
		Items []struct {
			Endpoints []struct {
				Node       string `json:"nodeName"`
				Conditions struct {
					Ready *bool `json:"ready"` // nil means ready
				} `json:"conditions"`
			} `json:"endpoints"`
		} `json:"items"`
	}{}
	path := "/apis/discovery.k8s.io/v1/namespaces/" + url.PathEscape(s.Metadata.Namespace) +
		"/endpointslices?labelSelector=" + url.QueryEscape("kubernetes.io/service-name="+s.Metadata.Name)
	if err := r.get(ctx, path, &list); err != nil {
		return nil, err
	}
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready == nil || *e.Conditions.Ready {
				nodes = append(nodes, e.Node)
			}
		}
	}
	return nodes, nil
}

// updateServiceStatus writes an assignment if it differs from the service's status, and reports its problem.
func (c *balancerController) updateServiceStatus(ctx context.Context, v lbAssignment) error {
	s, want := v.service, v.condition
	if !slices.Equal(s.addresses(), v.addresses) || s.condition() != want {
		metadata := object{"name": s.Metadata.Name, "namespace": s.Metadata.Namespace}
		ingress := []any{}
		for _, address := range v.addresses {
			ingress = append(ingress, object{"ip": address, "ipMode": "VIP"})
		}
		status := object{"loadBalancer": object{"ingress": ingress}}
		if want.Type != "" {
			status["conditions"] = []any{object{
				"type": want.Type, "status": want.Status, "reason": want.Reason, "message": want.Message,
				"lastTransitionTime": c.Now().UTC().Format(time.RFC3339),
			}}
		}
		err := c.API.applyStatus(ctx,
			object{"apiVersion": "v1", "kind": "Service", "metadata": metadata, "status": status})
		if err != nil {
			return err
		}
	}
	return c.API.warn(ctx, warning{"v1", "Service", s.Metadata.meta, "load-balancer", want.Reason, want.Message},
		c.Now())
}
