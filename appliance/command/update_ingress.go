package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component/access"
)

// The site's ingress controller records an event for each Ingress that it cannot serve as written, and again when
// that has expired. A strict controller answers 503 for the same ones. Every role may read the events, whereas a
// judgment on this computer would need the private keys of all certificates.
const (
	ingressesPath     = "/apis/networking.k8s.io/v1/ingresses"
	ingressEventsPath = "/api/v1/events?fieldSelector=involvedObject.kind%3DIngress%2Creason%3DNotRouted"

	clusterTimeout = 15 * time.Second // for each request to an API server
)

// refusedIngresses returns "NAMESPACE/NAME: REASON" for each Ingress that cannot be served as written, sorted.
func refusedIngresses(ctx context.Context, own *client.Context, site *client.Client) ([]string, error) {
	cluster, err := openCluster(ctx, own, site)
	if err != nil {
		return nil, err
	}
	defer cluster.http.CloseIdleConnections()
	type object struct{ Namespace, Name, UID string }
	var ingresses struct{ Items []struct{ Metadata object } }
	var events struct {
		Items []struct {
			InvolvedObject object
			Message        string
		}
	}
	if err := cluster.get(ctx, ingressesPath, &ingresses); err != nil {
		return nil, err
	}
	if err := cluster.get(ctx, ingressEventsPath, &events); err != nil {
		return nil, err
	}
	exists := map[object]bool{}
	for _, i := range ingresses.Items {
		exists[i.Metadata] = true
	}
	var lines []string
	for _, e := range events.Items {
		if of := e.InvolvedObject; exists[of] { // an event outlives its object
			lines = append(lines, of.Namespace+"/"+of.Name+": "+e.Message)
		}
	}
	slices.Sort(lines)
	return lines, nil
}

// clusterReader reads objects of a site's Kubernetes cluster with the operator's rights.
type clusterReader struct {
	http    *http.Client
	servers []string // base URLs
}

// openCluster requests a certificate for the cluster. Its key remains in memory.
func openCluster(ctx context.Context, own *client.Context, site *client.Client) (*clusterReader, error) {
	key, request, err := access.NewKubernetesRequest()
	if err != nil {
		return nil, err
	}
	issued, err := site.Access(ctx, api.Kubernetes, request)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(issued.Certificates[access.KubernetesOperator]), key)
	if err != nil {
		return nil, fmt.Errorf("cannot use the certificate for Kubernetes: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(issued.Authorities[access.KubernetesCA]))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}}
	servers := append([]string{issued.Address}, issued.Alternatives...)
	if own.Call != nil {
		servers = []string{"https://localhost:6443"} // a name in the certificate of every API server
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return own.Call(ctx, "kubernetes")
		}
	}
	return &clusterReader{&http.Client{Transport: transport, Timeout: clusterTimeout}, servers}, nil
}

// get decodes the response of the first server that has one.
func (r *clusterReader) get(ctx context.Context, path string, into any) (err error) {
	for _, server := range r.servers {
		if err = r.getURL(ctx, server+path, into); err == nil {
			return nil
		}
	}
	return fmt.Errorf("cannot read from the Kubernetes API: %w", err)
}

func (r *clusterReader) getURL(ctx context.Context, url string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := r.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}
