package loadbalancer

import (
	"context"
	"log/slog"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/images"
)

// Controller gives addresses to the services of a cluster. Only the coordinator runs it.
type Controller struct {
	API            *kube.Client
	SiteAddress    string        // the site's address; empty: services do not get it
	Pool           []netip.Addr  // kubernetes.loadBalancerPool; nil: services get the addresses of the nodes
	IngressAddress string        // the pool's address for the ingress controller, if it has one
	ActiveNode     string        // the node that holds the site's address and the pool; empty: unknown
	HostPorts      []images.Port // ports that the hosts themselves use
	Now            func() time.Time
	Log            *slog.Logger
}

// Sync runs one pass: it updates the addresses, conditions and events of the services.
func (c *Controller) Sync(ctx context.Context) error {
	list := struct {
		Items []Service `json:"items"`
	}{}
	if err := c.API.Get(ctx, "/api/v1/services", &list); err != nil {
		return err
	}
	if !slices.ContainsFunc(list.Items, func(s Service) bool { return s.Spec.Type == "LoadBalancer" }) {
		return nil
	}
	nodes, err := balancerNodes(ctx, c.API)
	if err != nil {
		return err
	}
	endpoints := map[string][]string{}
	for _, s := range list.Items {
		if s.Spec.Type == "LoadBalancer" && s.Spec.Traffic == "Local" {
			endpoints[s.key()], err = nodesOf(ctx, c.API, &s)
			if err != nil {
				return err
			}
		}
	}
	addresses := balancerAddresses{nodes: nodes, site: c.SiteAddress, pool: c.Pool, ingress: c.IngressAddress,
		holder: c.ActiveNode}
	for _, v := range balance(list.Items, addresses, c.HostPorts, endpoints, c.Now()) {
		if err := c.updateStatus(ctx, v); err != nil {
			c.Log.Warn("cannot set addresses of a service", "service", v.service.key(), "error", err)
		}
	}
	return nil
}

// Unreachable returns why services cannot be reached, by namespace/name. It reads the conditions that
// [Controller.Sync] has set.
func Unreachable(ctx context.Context, client *kube.Client) (map[string]string, error) {
	services := kube.List[Service]{}
	err := client.Get(ctx, "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer", &services)
	problems := map[string]string{}
	for _, s := range services.Items {
		if message := s.condition().Message; message != "" {
			problems[s.key()] = message
		}
	}
	return problems, err
}

// balancerNodes returns the nodes with an address. Nodes with the exclusion label count as not ready.
func balancerNodes(ctx context.Context, client *kube.Client) (nodes []balancerNode, err error) {
	list := struct {
		Items []struct {
			Metadata kube.Meta `json:"metadata"`
			Status   struct {
				Conditions []kube.Condition   `json:"conditions"`
				Addresses  []kube.NodeAddress `json:"addresses"`
			} `json:"status"`
		} `json:"items"`
	}{}
	if err := client.Get(ctx, "/api/v1/nodes", &list); err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		_, excluded := n.Metadata.Labels["node.kubernetes.io/exclude-from-external-load-balancers"]
		ready := !excluded && slices.ContainsFunc(n.Status.Conditions, func(c kube.Condition) bool {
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
func nodesOf(ctx context.Context, client *kube.Client, s *Service) (nodes []string, err error) {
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
	if err := client.Get(ctx, path, &list); err != nil {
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

// updateStatus writes an assignment if it differs from the service's status, and reports its problem.
func (c *Controller) updateStatus(ctx context.Context, v assignment) error {
	s := v.service
	want := v.condition
	if !slices.Equal(s.Addresses(), v.addresses) || s.condition() != want {
		metadata := kube.Object{"name": s.Metadata.Name, "namespace": s.Metadata.Namespace}
		ingress := []any{}
		for _, address := range v.addresses {
			ingress = append(ingress, kube.Object{"ip": address, "ipMode": "VIP"})
		}
		status := kube.Object{"loadBalancer": kube.Object{"ingress": ingress}}
		if want.Type != "" {
			status["conditions"] = []any{kube.Object{
				"type": want.Type, "status": want.Status, "reason": want.Reason, "message": want.Message,
				"lastTransitionTime": c.Now().UTC().Format(time.RFC3339),
			}}
		}
		err := c.API.ApplyStatus(ctx,
			kube.Object{"apiVersion": "v1", "kind": "Service", "metadata": metadata, "status": status})
		if err != nil {
			return err
		}
	}
	return c.API.Warn(ctx, kube.Warning{APIVersion: "v1", Kind: "Service", Of: s.Metadata.Meta, Source: "load-balancer",
		Reason: want.Reason, Message: want.Message},
		c.Now())
}
