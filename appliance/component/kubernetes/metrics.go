package kubernetes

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

	"roost/images/sleep"
)

const (
	metricsServiceName = "roost-metrics" // name of the Service for the metrics API
	metricsPort        = 10251           // port on the loopback interface
	metricsAPI         = "/apis/metrics.k8s.io/v1beta1"

	metricsResolution = 10 * time.Second // the kubelet's own sampling interval
	metricsRetryDelay = 5 * time.Second
	frontName         = "front-proxy-client" // the API server's identity toward aggregated APIs
)

// MetricsServer serves the resource metrics API on a controller, for kubectl top and autoscalers. It queries the
// kubelets on demand.
//
// Its only client is the local API server, which has already authorized each request.
type MetricsServer struct {
	log    *slog.Logger
	once   sync.Once
	wanted chan struct{} // closed once a cluster is set

	mu      sync.Mutex     // guards the fields below
	cluster *metricsTarget // nil: none
	cache   map[string]summary
}

// metricsTarget is the cluster whose metrics are served.
type metricsTarget struct {
	api *apiClient
	tls *tls.Config       // see [metricsTLS]
	key [sha256.Size]byte // identifies the cluster and its certificates
}

// NewMetricsServer returns a server that has no cluster yet.
func NewMetricsServer(log *slog.Logger) *MetricsServer {
	return &MetricsServer{log: log, wanted: make(chan struct{})}
}

// Run waits until a cluster is set, then serves until ctx is canceled.
func (m *MetricsServer) Run(ctx context.Context) error {
	select {
	case <-m.wanted:
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", metricsPort))
		if err == nil {
			err = m.serve(ctx, listener)
		}
		if ctx.Err() == nil {
			m.log.Warn("cannot serve the metrics API; retrying", "error", err)
			sleep.For(ctx, metricsRetryDelay)
		}
	}
	return nil
}

// serve serves on a listener until ctx is canceled.
func (m *MetricsServer) serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{
		Handler: m, ReadTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(m.log.Handler(), slog.LevelDebug),
		TLSConfig: &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if c := m.currentTarget(); c != nil {
				return c.tls, nil
			}
			return nil, errors.New("no cluster is configured yet")
		}},
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	return server.ServeTLS(listener, "", "")
}

// currentTarget returns the cluster whose metrics are served, or nil.
func (m *MetricsServer) currentTarget() *metricsTarget {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cluster
}

// setTarget sets the cluster whose metrics are served; nil removes it.
func (m *MetricsServer) setTarget(c *metricsTarget) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster != nil {
		m.cluster.api.close()
	}
	m.cluster, m.cache = c, map[string]summary{}
	if c != nil {
		m.once.Do(func() { close(m.wanted) })
	}
}

// configureMetrics gives the metrics server the current certificates of this host.
func (b *reconciler) configureMetrics(context.Context) error {
	authority, cert, key := b.read(proxyCA+".crt"), b.read(certMetrics+".crt"), b.read(certMetrics+".key")
	sum := sha256.Sum256(fmt.Append(nil, string(authority), string(cert), string(b.read(certRoost+".crt"))))
	if have := b.Metrics.currentTarget(); have != nil && have.key == sum {
		return nil
	}
	config, err := metricsTLS(authority, cert, key)
	if err != nil {
		return err
	}
	api, err := b.api(certRoost)
	if err != nil {
		return err
	}
	b.Metrics.setTarget(&metricsTarget{api: api, key: sum, tls: config})
	return nil
}

// metricsTLS returns the settings of a server with a certificate and its key. It accepts only [frontName], with a
// certificate from the CA. All arguments are in PEM.
func metricsTLS(authority, cert, key []byte) (*tls.Config, error) {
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
			if name := s.PeerCertificates[0].Subject.CommonName; name != frontName {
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
		Ref        meta `json:"podRef"`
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
func (m *MetricsServer) summaryOf(ctx context.Context, c *metricsTarget, node string) summary {
	m.mu.Lock()
	s, ok := m.cache[node]
	m.mu.Unlock()
	if ok && time.Since(s.read) < metricsResolution {
		return s
	}
	s = summary{}
	path := "/api/v1/nodes/" + url.PathEscape(node) + "/proxy/stats/summary?only_cpu_and_memory=true"
	if err := c.api.get(ctx, path, &s); err != nil {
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
func resourceList(cpu, memory usage) object {
	if cpu.Cores == nil || memory.Bytes == nil {
		return nil
	}
	return object{"cpu": fmt.Sprintf("%dn", *cpu.Cores), "memory": fmt.Sprintf("%dKi", *memory.Bytes>>10)}
}

// measurement returns a metrics object with its metadata, timestamp and window, but no usage.
func measurement(kind string, of meta, at time.Time) object {
	metadata := object{"name": of.Name, "creationTimestamp": at.UTC().Format(time.RFC3339)}
	if of.Namespace != "" {
		metadata["namespace"] = of.Namespace
	}
	if len(of.Labels) > 0 {
		metadata["labels"] = of.Labels
	}
	return object{
		"apiVersion": "metrics.k8s.io/v1beta1", "kind": kind, "metadata": metadata,
		"timestamp": at.UTC().Format(time.RFC3339), "window": metricsResolution.String(),
	}
}

func (m *MetricsServer) ofNodes(ctx context.Context, c *metricsTarget, nodes []pod) (items []any) {
	lost := func(c podCondition) bool { return c.Type == "Ready" && c.Status == "Unknown" }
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

func (m *MetricsServer) ofPods(ctx context.Context, c *metricsTarget, pods []pod) (items []any) {
	for _, p := range pods {
		if p.Status.Phase != "Running" || p.Spec.NodeName == "" {
			continue
		}
		s := m.summaryOf(ctx, c, p.Spec.NodeName)
		for _, measured := range s.Pods {
			if measured.Ref.Name != p.Metadata.Name || measured.Ref.Namespace != p.Metadata.Namespace {
				continue
			}
			containers, at := []any{}, s.read
			for _, one := range measured.Containers {
				// usage is 0 until the kubelet has two samples
				young := one.CPU.Time.Sub(one.Start) < 2*metricsResolution
				if used := resourceList(one.CPU, one.Memory); used != nil && !young {
					containers, at = append(containers, object{"name": one.Name, "usage": used}), one.CPU.Time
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
func (m *MetricsServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := m.currentTarget()
	path, ours := strings.CutPrefix(r.URL.Path, metricsAPI)
	switch {
	case c == nil:
		reply(w, failure(http.StatusServiceUnavailable, "no cluster is configured yet"))
	case r.Method != http.MethodGet:
		reply(w, failure(http.StatusMethodNotAllowed, "metrics can only be read"))
	case r.URL.Path == "/openapi/v2": // the API server requires a schema, even an empty one
		reply(w, object{"swagger": "2.0", "info": object{"title": "metrics", "version": "v1beta1"}, "paths": object{}})
	case r.URL.Path == "/openapi/v3":
		reply(w, object{"paths": object{}})
	case !ours:
		reply(w, failure(http.StatusNotFound, "this server serves only "+metricsAPI))
	case strings.Trim(path, "/") == "":
		reply(w, resources())
	default:
		reply(w, m.find(r.Context(), c, strings.Trim(path, "/"), r.URL.Query()))
	}
}

// find handles a path of the metrics API: nodes, pods or namespaces/X/pods, or one of them by name. The API server
// resolves the objects and selectors.
func (m *MetricsServer) find(ctx context.Context, c *metricsTarget, path string, query url.Values) object {
	segments := strings.Split(path, "/")
	kind, of := "PodMetrics", m.ofPods
	if segments[0] == "namespaces" && len(segments) > 2 {
		segments = segments[2:]
	} else if segments[0] == "nodes" {
		kind, of = "NodeMetrics", m.ofNodes
	}
	if segments[0] != "pods" && segments[0] != "nodes" || len(segments) > 2 {
		return failure(http.StatusNotFound, "there are metrics of nodes and pods only")
	}
	if len(segments) == 2 {
		one := pod{}
		err := c.api.get(ctx, "/api/v1/"+path, &one)
		if err == nil {
			if items := of(ctx, c, []pod{one}); len(items) == 1 {
				return items[0].(object)
			}
			err = fmt.Errorf("%s has no metrics yet: %w", path, errNotFound)
		}
		return failureFor(err)
	}
	selected := url.Values{}
	for _, name := range []string{"labelSelector", "fieldSelector"} {
		if query.Has(name) {
			selected.Set(name, query.Get(name))
		}
	}
	all := list[pod]{}
	if err := c.api.get(ctx, "/api/v1/"+path+"?"+selected.Encode(), &all); err != nil {
		return failureFor(err)
	}
	items := of(ctx, c, all.Items)
	if items == nil {
		items = []any{}
	}
	return object{"apiVersion": "metrics.k8s.io/v1beta1", "kind": kind + "List", "metadata": object{}, "items": items}
}

// resources returns the discovery document of the API (meta/v1).
func resources() object {
	verbs := []string{"get", "list"}
	return object{
		"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": "metrics.k8s.io/v1beta1",
		"resources": []any{
			object{"name": "nodes", "singularName": "", "namespaced": false, "kind": "NodeMetrics", "verbs": verbs},
			object{"name": "pods", "singularName": "", "namespaced": true, "kind": "PodMetrics", "verbs": verbs},
		},
	}
}

func failureFor(err error) object {
	if errors.Is(err, errNotFound) {
		return failure(http.StatusNotFound, err.Error())
	}
	return failure(http.StatusServiceUnavailable, err.Error())
}

// failure returns an error response (meta/v1 Status).
func failure(code int, message string) object {
	reason := map[int]string{http.StatusNotFound: "NotFound", http.StatusMethodNotAllowed: "MethodNotAllowed"}[code]
	return object{
		"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "message": message, "reason": reason,
	}
}

func reply(w http.ResponseWriter, o object) {
	w.Header().Set("Content-Type", "application/json")
	if code, failed := o["code"].(int); failed {
		w.WriteHeader(code)
	}
	_ = json.NewEncoder(w).Encode(o) // the client may be gone
}
