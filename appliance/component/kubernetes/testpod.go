package kubernetes

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const (
	// Pod Security admission exempts this namespace, and so do most webhooks.
	testNamespace = "/api/v1/namespaces/kube-system"
	testLabel     = "roost/verify" // its value is the node
	testPort      = 5353
)

// TestWorkload runs a pod on a node for roost site verify, and connects to it from this host, which must be a server.
// It waits up to timeout for the pod, and then removes it.
func (a *Agent) TestWorkload(ctx context.Context, c *spec.Config, node string, timeout time.Duration) error {
	if !a.Wanted(c) {
		return errors.New("this host does not run Kubernetes")
	}
	p, err := a.plan(c)
	image, missing := a.container("coredns")
	if err := errors.Join(err, missing); err != nil {
		return err
	}
	client, err := (&reconciler{Agent: a, plan: p}).api(certRoost)
	if err != nil {
		return err
	}
	defer client.Close()
	return runTestPod(ctx, client, node, testPod(node, imageOn(ctx, client, node, image), a.hasVolumes(c)), timeout)
}

// imageOn returns the tag of an image that a node has, because the node may run another release.
func imageOn(ctx context.Context, client *kube.Client, node, image string) string {
	var n struct {
		Status struct{ Images []struct{ Names []string } }
	}
	_ = client.Get(ctx, kube.NodePath(node), &n) // the pod then reports what is wrong
	found := image
	for _, entry := range n.Status.Images {
		for _, name := range entry.Names {
			if name == image {
				return image
			}
			if strings.HasPrefix(name, image[:strings.LastIndex(image, ":")+1]) {
				found = name
			}
		}
	}
	return found
}

// testPod returns a DNS server without zones. It requests no resources, so it preempts nothing. Its name is random,
// because the claim of an earlier pod may still exist.
func testPod(node, image string, hasVolume bool) kube.Object {
	mounts := []kube.Object{{"name": "config", "mountPath": "/etc/coredns"}}
	volumes := []kube.Object{{"name": "config", "downwardAPI": kube.Object{"items": []kube.Object{
		{"path": "Corefile", "fieldRef": kube.Object{"fieldPath": "metadata.annotations['corefile']"}},
	}}}}
	if hasVolume {
		mounts = append(mounts, kube.Object{"name": "data", "mountPath": "/data"})
		volumes = append(volumes, kube.Object{"name": "data",
			"ephemeral": kube.Object{"volumeClaimTemplate": kube.Object{
				"spec": kube.Object{
					"storageClassName": "ceph", "accessModes": []string{"ReadWriteOnce"},
					"resources": kube.Object{"requests": kube.Object{"storage": "64Mi"}},
				},
			}}})
	}
	return kube.Object{
		"apiVersion": "v1", "kind": "Pod",
		"metadata": kube.Object{
			"namespace": "kube-system", "name": "roost-verify-" + strings.ToLower(rand.Text()[:8]),
			"labels":      kube.Object{testLabel: node},
			"annotations": kube.Object{"corefile": fmt.Sprintf(".:%d {\n errors\n}\n", testPort)},
		},
		"spec": kube.Object{
			"nodeName": node, "tolerations": []kube.Object{{"operator": "Exists"}}, "volumes": volumes,
			"restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
			"activeDeadlineSeconds": 600, // one that is left behind must not block a drain
			"securityContext":       kube.Object{"runAsUser": 65534, "runAsNonRoot": true},
			"containers": []kube.Object{{
				"name": "test", "image": image, "imagePullPolicy": "Never", "volumeMounts": mounts,
				"args":           []string{"-conf", "/etc/coredns/Corefile"},
				"readinessProbe": kube.Object{"tcpSocket": kube.Object{"port": testPort}, "periodSeconds": 1},
				"securityContext": kube.Object{
					"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
					"capabilities": kube.Object{"drop": []string{"ALL"}},
				},
			}},
		},
	}
}

func runTestPod(
	ctx context.Context, client *kube.Client, node string, manifest kube.Object, timeout time.Duration,
) error {
	remove := func() error { // also those of an interrupted test
		selector := url.QueryEscape(testLabel + "=" + node)
		return client.Do(ctx, http.MethodDelete, testNamespace+"/pods?labelSelector="+selector, "", nil, nil)
	}
	if err := remove(); err != nil {
		return err
	}
	if err := client.Apply(ctx, manifest); err != nil {
		return err
	}
	name := manifest["metadata"].(kube.Object)["name"].(string)
	failure := retryFor(ctx, timeout, func() error { return reachTestPod(ctx, client, name) })
	if err := errors.Join(failure, remove()); err != nil {
		return err
	}
	return retryFor(ctx, timeout, func() error {
		err := client.Get(ctx, testNamespace+"/pods/"+name, nil)
		if errors.Is(err, kube.ErrNotFound) {
			return nil
		}
		return cmp.Or(err, fmt.Errorf("the pod %s ran, but is stuck terminating", name))
	})
}

func retryFor(ctx context.Context, timeout time.Duration, f func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		if err := f(); err == nil || time.Now().After(deadline) || !sleep.For(ctx, time.Second) {
			return err
		}
	}
}

func reachTestPod(ctx context.Context, client *kube.Client, name string) error {
	var p kube.Pod
	if err := client.Get(ctx, testNamespace+"/pods/"+name, &p); err != nil {
		return err
	}
	if !p.IsReady() {
		return fmt.Errorf("the pod is not ready, in the state %s%s", statusOf(&p).state,
			lastWarning(ctx, client, name))
	}
	dialer := net.Dialer{Timeout: 3 * time.Second}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(p.Status.PodIP, strconv.Itoa(testPort)))
	if err != nil {
		return fmt.Errorf("the pod is ready, but unreachable: %w", err)
	}
	return conn.Close()
}

// lastWarning returns the message of a pod's last warning event as a suffix, or "".
func lastWarning(ctx context.Context, client *kube.Client, name string) string {
	var events kube.List[struct{ Message string }]
	selector := url.QueryEscape("type=Warning,involvedObject.name=" + name)
	if client.Get(ctx, testNamespace+"/events?fieldSelector="+selector, &events) != nil || len(events.Items) == 0 {
		return ""
	}
	return ": " + events.Items[len(events.Items)-1].Message
}
