package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// BackendQuery selects a TCP port of a service for an operator.
type BackendQuery struct {
	Operator        *api.Operator
	Namespace, Name string
	Port            uint16
	Pods            netip.Prefix // the cluster's pod network
}

// Backend is a pod that serves a port of a service.
type Backend struct {
	Pod     string
	Address netip.AddrPort
}

// FindBackend returns a ready pod that a service selects, as kubectl port-forward does, and with the same permissions.
// It ignores the service's own addresses and its EndpointSlices, which can name any machine.
func FindBackend(ctx context.Context, have component.Secrets, q BackendQuery, now time.Time) (Backend, error) {
	operator, err := operatorSubject(component.Requester{
		Operator: q.Operator.Name, Role: q.Operator.Role, Account: new(q.Operator.Account()),
	})
	if err != nil {
		return Backend{}, err
	}
	cluster, err := connectAsSubject(operator, have, now)
	if err != nil {
		return Backend{}, err
	}
	defer cluster.Close()
	backend, err := findBackend(ctx, cluster, q)
	if kube.IsUnavailable(err) {
		return Backend{}, &api.Problem{Kind: api.Busy, Detail: err.Error(), Hint: "run roost site status"}
	}
	return backend, api.Conflict.Wrap(err)
}

// selectingService is the part of a Service that leads to its pods.
type selectingService struct {
	Spec struct {
		Type     string
		Selector map[string]string
		Ports    []servicePort
	}
}

type servicePort struct {
	Protocol   string
	Port       uint16
	TargetPort any // a number, or the name of a port of a container
}

func findBackend(ctx context.Context, cluster *kube.Client, q BackendQuery) (Backend, error) {
	if err := checkPortForward(ctx, cluster, q.Namespace); err != nil {
		return Backend{}, err
	}
	namespace := "/api/v1/namespaces/" + url.PathEscape(q.Namespace)
	var s selectingService
	err := cluster.Get(ctx, namespace+"/services/"+url.PathEscape(q.Name), &s)
	if errors.Is(err, kube.ErrNotFound) {
		return Backend{}, &api.Problem{
			Kind: api.NotFound, Detail: "there is no such service", Hint: "run kubectl get services --all-namespaces",
		}
	}
	if err != nil {
		return Backend{}, err
	}
	port, err := s.port(q.Port)
	if err != nil {
		return Backend{}, err
	}
	var labels []string
	for key, value := range s.Spec.Selector {
		labels = append(labels, key+"="+value)
	}
	var pods kube.List[kube.Pod]
	err = cluster.Get(ctx, namespace+"/pods?labelSelector="+url.QueryEscape(strings.Join(labels, ",")), &pods)
	if err != nil {
		return Backend{}, err
	}
	return chooseBackend(pods.Items, port, q)
}

// checkPortForward returns an error unless the client may forward ports in a namespace. A connection from the pod's own
// node passes every NetworkPolicy, as a forwarded port does.
func checkPortForward(ctx context.Context, cluster *kube.Client, namespace string) error {
	const group = "authorization.k8s.io/v1"
	review, _ := json.Marshal(kube.Object{ // it has only strings
		"apiVersion": group, "kind": "SelfSubjectAccessReview",
		"spec": kube.Object{"resourceAttributes": kube.Object{
			"namespace": namespace, "verb": "create", "resource": "pods", "subresource": "portforward",
		}},
	})
	var response struct{ Status struct{ Allowed bool } }
	path := "/apis/" + group + "/selfsubjectaccessreviews"
	err := cluster.Do(ctx, http.MethodPost, path, "application/json", review, &response)
	if err != nil || response.Status.Allowed {
		return err
	}
	return &api.Problem{
		Kind: api.Denied, Detail: "Kubernetes does not let you forward ports in the namespace " + namespace,
		Hint: "check its name; privileged namespaces need the role admin",
	}
}

// port returns a TCP port of a service that selects pods.
func (s *selectingService) port(number uint16) (servicePort, error) {
	if s.Spec.Type == "ExternalName" || len(s.Spec.Selector) == 0 {
		return servicePort{}, errors.New("the service selects no pods, and a tunnel leads only to a pod")
	}
	var numbers []string
	for _, p := range s.Spec.Ports {
		if p.Protocol != "TCP" {
			continue
		}
		if p.Port == number {
			return p, nil
		}
		numbers = append(numbers, strconv.Itoa(int(p.Port)))
	}
	if len(numbers) == 0 {
		return servicePort{}, errors.New("the service has no TCP port")
	}
	return servicePort{}, fmt.Errorf("the service has no such TCP port; use %s", strings.Join(numbers, " or "))
}

// chooseBackend returns the first suitable pod, so that the connections of one client reach the same one.
func chooseBackend(pods []kube.Pod, port servicePort, q BackendQuery) (Backend, error) {
	reason := "none of the service's pods is ready"
	for _, p := range pods {
		address, _ := netip.ParseAddr(p.Status.PodIP) // no network contains the zero address
		number := port.of(&p)
		switch {
		case !p.IsReady():
		case p.Spec.HostNetwork || !q.Pods.Contains(address):
			reason = "the service's pods are not in the pod network, and a tunnel never leads to a host"
		case number == 0:
			reason = "the service's pods do not have its target port"
		default:
			return Backend{p.Metadata.Name, netip.AddrPortFrom(address, number)}, nil
		}
	}
	return Backend{}, &api.Problem{
		Kind: api.Conflict, Detail: reason, Hint: "run kubectl get pods -o wide --namespace " + q.Namespace,
	}
}

// of returns the number of the target port in a pod, or 0.
func (s servicePort) of(p *kube.Pod) uint16 {
	if number, ok := s.TargetPort.(float64); ok {
		return uint16(number)
	}
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
		for _, port := range c.Ports {
			if port.Name == s.TargetPort && port.Protocol == "TCP" {
				return uint16(port.ContainerPort)
			}
		}
	}
	return 0
}
