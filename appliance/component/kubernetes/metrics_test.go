package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/metrics"
)

// TestMetrics asks for metrics as the API server does: with its certificate, trusting the authority that is
// registered.
func TestMetrics(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	c.put("/api/v1/nodes", `{"items":[{"metadata":{"name":"one"}},{"metadata":{"name":"away"}}]}`)
	c.put("/api/v1/namespaces/a/pods", `{"items":[
		{"metadata":{"namespace":"a","name":"web","labels":{"app":"web"}},"spec":{"nodeName":"one"},"status":{"phase":"Running"}},
		{"metadata":{"namespace":"a","name":"new"},"spec":{"nodeName":"one"},"status":{"phase":"Running"}},
		{"metadata":{"namespace":"a","name":"newer"},"spec":{"nodeName":"one"},"status":{"phase":"Running"}},
		{"metadata":{"namespace":"a","name":"done"},"spec":{"nodeName":"one"},"status":{"phase":"Succeeded"}}]}`)
	c.put("/api/v1/nodes/one/proxy/stats/summary", `{
		"node":{"cpu":{"time":"2026-12-20T12:00:00Z","usageNanoCores":250000000},"memory":{"workingSetBytes":2097152}},
		"pods":[
			{"podRef":{"name":"web","namespace":"a"},"containers":[
				{"name":"x","cpu":{"time":"2026-12-20T12:00:00Z","usageNanoCores":5},"memory":{"workingSetBytes":1024}}]},
			{"podRef":{"name":"new","namespace":"a"},"containers":[
				{"name":"x","startTime":"2026-12-20T11:59:45Z","cpu":{"time":"2026-12-20T12:00:00Z","usageNanoCores":0},
					"memory":{"workingSetBytes":1}}]},
			{"podRef":{"name":"newer","namespace":"a"},"containers":[{"name":"x","cpu":{},"memory":{"workingSetBytes":1}}]},
			{"podRef":{"name":"done","namespace":"a"},"containers":[
				{"name":"x","cpu":{"usageNanoCores":5},"memory":{"workingSetBytes":1024}}]}]}`)
	at := meterAt(t, h)

	api := meterClient(t, h, c, certFront)
	for path, want := range map[string]string{
		metrics.APIPath: `"kind":"PodMetrics","name":"pods","namespaced":true`,
		metrics.APIPath + "/nodes": `"name":"one"},"timestamp":"2026-12-20T12:00:00Z",` +
			`"usage":{"cpu":"250000000n","memory":"2048Ki"},"window":"10s"}]`,
		metrics.APIPath + "/namespaces/a/pods":     `"containers":[{"name":"x","usage":{"cpu":"5n","memory":"1Ki"}}]`,
		metrics.APIPath + "/namespaces/a/pods/non": `"code":404`,
		metrics.APIPath + "/services":              `"code":404`,
		"/openapi/v3":                              `{"paths":{}}`,
	} {
		answer, err := api.Get(at + path)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), `"away"`) ||
			strings.Contains(string(text), `"new`) || strings.Contains(string(text), `"done"`) {
			t.Errorf("%s: %v, got %s", path, err, text)
		}
	}
	for _, other := range []string{certRoost, certMetrics} {
		if answer, err := meterClient(t, h, c, other).Get(at + metrics.APIPath); err == nil {
			answer.Body.Close()
			t.Errorf("who shows the certificate %s gets an answer", other)
		}
	}
}

// TestOtherMetrics leaves a metrics server alone that people have put in themselves, and takes its place when it is
// gone.
func TestOtherMetrics(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	const at = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
	const theirs = `{"metadata":{"name":"v1beta1.metrics.k8s.io"},"spec":{"insecureSkipTLSVerify":true}}`
	c.put(at, theirs)
	if err := ensure(t, h, wanted()); err != nil || c.get(at) != theirs {
		t.Errorf("%v, now registered: %s", err, c.get(at))
	}
	c.mu.Lock()
	delete(c.objects, at)
	c.mu.Unlock()
	if err := ensure(t, h, wanted()); err != nil || !strings.Contains(c.get(at), metricsServiceName) {
		t.Errorf("%v, registered after it is gone: %s", err, c.get(at))
	}
}

// meterAt serves the meter of a host until the test ends, and returns where.
func meterAt(t *testing.T, h *Agent) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- h.Metrics.Serve(ctx, listener) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return fmt.Sprintf("https://%s", listener.Addr())
}

// meterClient asks as the API server does, or with another certificate of the host.
func meterClient(t *testing.T, h *Agent, c *cluster, cert string) *http.Client {
	registered := struct {
		Spec struct {
			Authority []byte `json:"caBundle"`
		} `json:"spec"`
	}{}
	text := c.get("/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io")
	if err := json.Unmarshal([]byte(text), &registered); err != nil {
		t.Fatalf("%v: registered %q", err, text)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(registered.Spec.Authority)
	r := &reconciler{Agent: h}
	pair, err := tls.X509KeyPair(r.read(cert+".crt"), r.read(cert+".key"))
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{
		RootCAs: roots, ServerName: metricsServiceName + ".kube-system.svc",
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
