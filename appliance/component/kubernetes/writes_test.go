package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// refuseWrites makes the cluster answer each write with an HTTP status; 0 accepts them again.
func (c *cluster) refuseWrites(status int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal = status
}

// TestRefusedWrites restarts a server whose webhook is down, or denies everything, while there is much to write. Pods
// get all that they need, and one step reports the webhook until the writes succeed.
func TestRefusedWrites(t *testing.T) {
	const metrics = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
	for _, status := range []int{500, 403} {
		h, m, c := newHostOf(t)
		follow(t, h)
		if err := ensure(t, h, wanted()); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		delete(c.objects, metrics)
		delete(c.objects, kube.NodePath("one")) // its role
		c.mu.Unlock()
		c.put(dnsDeployment, `{"spec":{"replicas":2},"status":{"availableReplicas":1}}`)
		c.refuseWrites(status)
		m.started = map[string]time.Time{}
		if err := os.Remove(filepath.Join(m.root, netFile)); err != nil {
			t.Fatal(err)
		}
		for _, step := range h.Steps(wanted()) {
			err := step.Check(t.Context())
			if err != nil && step.Apply != nil {
				err = step.Apply(t.Context())
			}
			if step.Name == "cluster objects" {
				_, missing := os.Stat(filepath.Join(m.root, netFile))
				if err == nil || !strings.Contains(err.Error(), "webhook") || !step.Serves(t.Context()) ||
					missing != nil || m.started["kube-proxy.service"].IsZero() {
					t.Errorf("%d: reports %v; network: %v; runs %v", status, err, missing, m.started)
				}
				c.refuseWrites(0)
				err = step.Check(t.Context())
				if c.get(metrics) == "" || !strings.Contains(c.get(kube.NodePath("one")), controlRole) {
					t.Errorf("%d: the writes were not repeated: %v", status, err)
				}
				break
			}
			if err != nil {
				t.Fatalf("%d: step %s: %v", status, step.Name, err)
			}
		}
	}
}

// configured returns a configuration with these settings of Kubernetes.
func configured(k spec.Kubernetes) *spec.Config {
	c := wanted()
	c.Kubernetes = &k
	return c
}
