package metrics

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/images/sleep"
)

const (
	Port    = 10251 // port on the loopback interface
	APIPath = "/apis/metrics.k8s.io/v1beta1"

	resolution = 10 * time.Second // the kubelet's own sampling interval
	retryDelay = 5 * time.Second
	ClientName = "front-proxy-client" // the API server's identity toward aggregated APIs
)

// Server serves the resource metrics API on a controller, for kubectl top and autoscalers. It queries the
// kubelets on demand.
//
// Its only client is the local API server, which has already authorized each request.
type Server struct {
	log    *slog.Logger
	once   sync.Once
	wanted chan struct{} // closed once a cluster is set

	mu      sync.Mutex // guards the fields below
	cluster *Target    // nil: none
	cache   map[string]summary
}

// Target is the cluster whose metrics are served.
type Target struct {
	API *kube.Client
	TLS *tls.Config       // see [TLSConfig]
	Key [sha256.Size]byte // identifies the cluster and its certificates
}

// NewServer returns a server that has no cluster yet.
func NewServer(log *slog.Logger) *Server {
	return &Server{log: log, wanted: make(chan struct{})}
}

// Run waits until a cluster is set, then serves until ctx is canceled.
func (m *Server) Run(ctx context.Context) error {
	select {
	case <-m.wanted:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", Port))
		if err == nil {
			err = m.Serve(ctx, listener)
		}
		if ctx.Err() == nil {
			m.log.Warn("cannot serve the metrics API; retrying", "error", err)
			sleep.For(ctx, retryDelay)
		}
	}
	return nil
}

// Serve serves on a listener until ctx is canceled.
func (m *Server) Serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{
		Handler: m, ReadTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(m.log.Handler(), slog.LevelDebug),
		TLSConfig: &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if c := m.Target(); c != nil {
				return c.TLS, nil
			}
			return nil, errors.New("no cluster is configured yet")
		}},
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	return server.ServeTLS(listener, "", "")
}

// Target returns the cluster whose metrics are served, or nil.
func (m *Server) Target() *Target {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cluster
}

// SetTarget sets the cluster whose metrics are served; nil removes it.
func (m *Server) SetTarget(c *Target) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster != nil {
		m.cluster.API.Close()
	}
	m.cluster = c
	m.cache = map[string]summary{}
	if c != nil {
		m.once.Do(func() { close(m.wanted) })
	}
}

// TLSConfig returns the settings of a server with a certificate and its key. It accepts only [ClientName], with a
// certificate from the CA. All arguments are in PEM.
func TLSConfig(authority, cert, key []byte) (*tls.Config, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("cannot serve the metrics API: %w", err)
	}
	clients := x509.NewCertPool()
	clients.AppendCertsFromPEM(authority)
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"},
		ClientCAs: clients, ClientAuth: tls.RequireAndVerifyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			if name := s.PeerCertificates[0].Subject.CommonName; name != ClientName {
				return fmt.Errorf("%s may not read metrics", name)
			}
			return nil
		},
	}, nil
}

// summary is a kubelet's statistics for its node and pods (stats/v1alpha1).
type summary struct {
	read time.Time
	Node struct {
		CPU    usage `json:"cpu"`
		Memory usage `json:"memory"`
	} `json:"node"`
	Pods []struct {
		Ref        kube.Meta `json:"podRef"`
		Containers []struct {
			Name   string    `json:"name"`
			Start  time.Time `json:"startTime"`
			CPU    usage     `json:"cpu"`
			Memory usage     `json:"memory"`
		} `json:"containers"`
	} `json:"pods"`
}

type usage struct {
	Time  time.Time `json:"time"`
	Cores *uint64   `json:"usageNanoCores"`  // nil if not yet available
	Bytes *uint64   `json:"workingSetBytes"` // nil if not yet available
}

// summaryOf returns a node's statistics, possibly cached. They are empty if the kubelet does not respond.
func (m *Server) summaryOf(ctx context.Context, c *Target, node string) summary {
	m.mu.Lock()
	s, ok := m.cache[node]
	m.mu.Unlock()
	if ok && time.Since(s.read) < resolution {
		return s
	}
	s = summary{}
	path := "/api/v1/nodes/" + url.PathEscape(node) + "/proxy/stats/summary?only_cpu_and_memory=true"
	if err := c.API.Get(ctx, path, &s); err != nil {
		m.log.Debug("cannot read node statistics", "node", node, "error", err)
		s = summary{}
	}
	s.read = time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster == c {
		m.cache[node] = s
	}
	return s
}

// resourceList returns one measurement in the API's format, or nil if it is incomplete.
func resourceList(cpu, memory usage) kube.Object {
	if cpu.Cores == nil || memory.Bytes == nil {
		return nil
	}
	return kube.Object{"cpu": fmt.Sprintf("%dn", *cpu.Cores), "memory": fmt.Sprintf("%dKi", *memory.Bytes>>10)}
}

// measurement returns a metrics object with its metadata, timestamp and window, but no usage.
func measurement(kind string, of kube.Meta, at time.Time) kube.Object {
	metadata := kube.Object{"name": of.Name, "creationTimestamp": at.UTC().Format(time.RFC3339)}
	if of.Namespace != "" {
		metadata["namespace"] = of.Namespace
	}
	if len(of.Labels) > 0 {
		metadata["labels"] = of.Labels
	}
	return kube.Object{
		"apiVersion": "metrics.k8s.io/v1beta1", "kind": kind, "metadata": metadata,
		"timestamp": at.UTC().Format(time.RFC3339), "window": resolution.String(),
	}
}

func (m *Server) ofNodes(ctx context.Context, c *Target, nodes []kube.Pod) (items []any) {
	lost := func(c kube.PodCondition) bool { return c.Type == "Ready" && c.Status == "Unknown" }
	for _, n := range nodes {
		if slices.ContainsFunc(n.Status.Conditions, lost) { // it would only delay the response
			continue
		}
		s := m.summaryOf(ctx, c, n.Metadata.Name)
		if used := resourceList(s.Node.CPU, s.Node.Memory); used != nil {
			item := measurement("NodeMetrics", n.Metadata, s.Node.CPU.Time)
			item["usage"] = used
			items = append(items, item)
		}
	}
	return items
}

func (m *Server) ofPods(ctx context.Context, c *Target, pods []kube.Pod) (items []any) {
	for _, p := range pods {
		if p.Status.Phase != "Running" || p.Spec.NodeName == "" {
			continue
		}
		s := m.summaryOf(ctx, c, p.Spec.NodeName)
		for _, measured := range s.Pods {
			if measured.Ref.Name != p.Metadata.Name || measured.Ref.Namespace != p.Metadata.Namespace {
				continue
			}
			containers := []any{}
			at := s.read
			for _, one := range measured.Containers {
				// usage is 0 until the kubelet has two samples
				young := one.CPU.Time.Sub(one.Start) < 2*resolution
				if used := resourceList(one.CPU, one.Memory); used != nil && !young {
					containers = append(containers, kube.Object{"name": one.Name, "usage": used})
					at = one.CPU.Time
				}
			}
			if len(containers) > 0 && len(containers) == len(measured.Containers) {
				item := measurement("PodMetrics", p.Metadata, at)
				item["containers"] = containers
				items = append(items, item)
			}
		}
	}
	return items
}

// ServeHTTP handles requests from the API server.
func (m *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := m.Target()
	path, ours := strings.CutPrefix(r.URL.Path, APIPath)
	switch {
	case c == nil:
		reply(w, failure(http.StatusServiceUnavailable, "no cluster is configured yet"))
	case r.Method != http.MethodGet:
		reply(w, failure(http.StatusMethodNotAllowed, "metrics can only be read"))
	case r.URL.Path == "/openapi/v2": // the API server requires a schema, even an empty one
		reply(w, kube.Object{"swagger": "2.0", "info": kube.Object{"title": "metrics", "version": "v1beta1"},
			"paths": kube.Object{}})
	case r.URL.Path == "/openapi/v3":
		reply(w, kube.Object{"paths": kube.Object{}})
	case !ours:
		reply(w, failure(http.StatusNotFound, "this server serves only "+APIPath))
	case strings.Trim(path, "/") == "":
		reply(w, resources())
	default:
		reply(w, m.find(r.Context(), c, strings.Trim(path, "/"), r.URL.Query()))
	}
}

// find handles a path of the metrics API: nodes, pods or namespaces/X/pods, or one of them by name. The API server
// resolves the objects and selectors.
func (m *Server) find(ctx context.Context, c *Target, path string, query url.Values) kube.Object {
	segments := strings.Split(path, "/")
	kind := "PodMetrics"
	of := m.ofPods
	if segments[0] == "namespaces" && len(segments) > 2 {
		segments = segments[2:]
	} else if segments[0] == "nodes" {
		kind = "NodeMetrics"
		of = m.ofNodes
	}
	if segments[0] != "pods" && segments[0] != "nodes" || len(segments) > 2 {
		return failure(http.StatusNotFound, "there are metrics of nodes and pods only")
	}
	if len(segments) == 2 {
		one := kube.Pod{}
		err := c.API.Get(ctx, "/api/v1/"+path, &one)
		if err == nil {
			if items := of(ctx, c, []kube.Pod{one}); len(items) == 1 {
				return items[0].(kube.Object)
			}
			err = fmt.Errorf("%s has no metrics yet: %w", path, kube.ErrNotFound)
		}
		return failureFor(err)
	}
	selected := url.Values{}
	for _, name := range []string{"labelSelector", "fieldSelector"} {
		if query.Has(name) {
			selected.Set(name, query.Get(name))
		}
	}
	all := kube.List[kube.Pod]{}
	if err := c.API.Get(ctx, "/api/v1/"+path+"?"+selected.Encode(), &all); err != nil {
		return failureFor(err)
	}
	items := of(ctx, c, all.Items)
	if items == nil {
		items = []any{}
	}
	return kube.Object{"apiVersion": "metrics.k8s.io/v1beta1", "kind": kind + "List", "metadata": kube.Object{},
		"items": items}
}

// resources returns the discovery document of the API (meta/v1).
func resources() kube.Object {
	verbs := []string{"get", "list"}
	return kube.Object{
		"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": "metrics.k8s.io/v1beta1",
		"resources": []any{
			kube.Object{"name": "nodes", "singularName": "", "namespaced": false, "kind": "NodeMetrics",
				"verbs": verbs},
			kube.Object{"name": "pods", "singularName": "", "namespaced": true, "kind": "PodMetrics", "verbs": verbs},
		},
	}
}

func failureFor(err error) kube.Object {
	if errors.Is(err, kube.ErrNotFound) {
		return failure(http.StatusNotFound, err.Error())
	}
	return failure(http.StatusServiceUnavailable, err.Error())
}

// failure returns an error response (meta/v1 Status).
func failure(code int, message string) kube.Object {
	reason := map[int]string{http.StatusNotFound: "NotFound", http.StatusMethodNotAllowed: "MethodNotAllowed"}[code]
	return kube.Object{
		"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "message": message, "reason": reason,
	}
}

func reply(w http.ResponseWriter, o kube.Object) {
	w.Header().Set("Content-Type", "application/json")
	if code, failed := o["code"].(int); failed {
		w.WriteHeader(code)
	}
	_ = json.NewEncoder(w).Encode(o) // the client may be gone
}
