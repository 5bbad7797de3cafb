package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// node is the subset of a Node that the steps need.
type node struct {
	Metadata struct {
		kube.Meta
		UID         string            `json:"uid"`
		Version     string            `json:"resourceVersion"`
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		PodCIDR string       `json:"podCIDR"`
		Taints  []kube.Taint `json:"taints"`
	} `json:"spec"`
	Status struct {
		Conditions []kube.Condition `json:"conditions"`
	} `json:"status"`
}

func (n *node) isReady() bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c kube.Condition) bool {
		return c.Type == "Ready" && c.Status == "True"
	})
}

func (r *reconciler) getNode(ctx context.Context) (*node, error) {
	out := &node{}
	err := r.withClient(certKubelet, func(client *kube.Client) error {
		return client.Get(ctx, "/api/v1/nodes/"+r.node, out)
	})
	return out, err
}

// hasNetwork returns nil once the cluster has assigned a pod CIDR to this node, and writes the CNI configuration for
// it.
func (r *reconciler) hasNetwork(ctx context.Context) error {
	node, err := r.getNode(ctx)
	if err != nil {
		return err
	}
	if node.Spec.PodCIDR == "" {
		return errors.New("the cluster has not assigned pod addresses to this node yet")
	}
	if _, err := netip.ParsePrefix(node.Spec.PodCIDR); err != nil {
		return fmt.Errorf("cannot use the pod addresses of this node: %w", err)
	}
	return component.File{Path: netFile, Mode: 0o644, Text: r.network(node.Spec.PodCIDR)}.Write(r.Root)
}

// controlRole is the label of nodes with a control plane. The kubelet may not set it itself.
const controlRole = "node-role.kubernetes.io/control-plane"

func (r *reconciler) setRole(ctx context.Context) error {
	node, err := r.getNode(ctx)
	if err != nil {
		return err
	}
	if _, ok := node.Metadata.Labels[controlRole]; ok {
		return nil
	}
	return r.withClient(certRoost, func(client *kube.Client) error {
		return client.Apply(ctx, kube.Object{
			"apiVersion": "v1", "kind": "Node",
			"metadata": kube.Object{"name": r.node, "labels": kube.Object{controlRole: ""}},
		})
	})
}

// Names of nodes are reused, so each node records the host to which it belongs.
const (
	hostLabel        = "roost/host"   // host ID; the kubelet sets it when it registers
	joinedAnnotation = "roost/joined" // time when that host first ran Kubernetes, in UTC as in RFC 3339
	joinedFile       = "joined"       // the same time, on the host
	// IDs of the forgotten hosts of that name, separated by commas. Unlike the times, they depend on no clock.
	formerAnnotation = "roost/former-hosts"
)

// witnessTaint keeps pods off a witness, which is often small or in another network. It is set only when the node
// registers, so existing nodes keep their pods, and an admin can remove it.
const witnessTaint = "roost/witness"

// claimNode makes the node of this name this host's, before the kubelet adopts its pods. It waits while a forgotten
// host's node is being removed. If a later host has the node, this one was forgotten, and its kubelet must not run.
func (r *reconciler) claimNode(ctx context.Context) error {
	joined := string(r.read(joinedFile))
	if joined == "" {
		joined = r.Now().UTC().Format(time.RFC3339)
		if err := r.Keys.Write(joinedFile, []byte(joined)); err != nil {
			return err
		}
	}
	node, err := r.getNode(ctx)
	if errors.Is(err, kube.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	owner := node.Metadata.Labels[hostLabel]
	have := node.Metadata.Annotations
	want := kube.Object{joinedAnnotation: joined, revisionAnnotation: r.addonRevision()}
	if former := r.formerHosts(node); len(former) > 0 {
		want[formerAnnotation] = strings.Join(former, ",")
	}
	if d := r.placement.Removing(r.node); d != nil && owns(d, node) {
		return fmt.Errorf("waiting for the removal of the former host %s; 'roost site status' shows it", r.node)
	}
	if err := r.yieldNode(ctx, node); err != nil {
		return err
	}
	current := owner == r.ID
	for key, value := range want {
		current = current && have[key] == value
	}
	if current {
		return nil
	}
	r.attempt(ctx, "node name", func(ctx context.Context) error {
		return r.withClient(certKubelet, func(client *kube.Client) error {
			return client.MergePatch(ctx, kube.NodePath(r.node),
				kube.Object{"metadata": kube.Object{"labels": kube.Object{hostLabel: r.ID}, "annotations": want}})
		})
	})
	return nil
}

// formerHosts returns the IDs of the forgotten hosts with this one's name, from the placement and from the node.
func (r *reconciler) formerHosts(n *node) []string {
	ids := strings.FieldsFunc(n.Metadata.Annotations[formerAnnotation], func(c rune) bool { return c == ',' })
	for _, d := range r.placement.Departures {
		if d.Name == r.node && d.Host != r.ID && !slices.Contains(ids, d.Host) {
			ids = append(ids, d.Host)
		}
	}
	return ids
}

// yieldNode stops the kubelet, and returns an error, if a node belongs to a later host than this one.
func (r *reconciler) yieldNode(ctx context.Context, n *node) error {
	owner := n.Metadata.Labels[hostLabel]
	former := r.formerHosts(n)
	ownerJoined := cmp.Or(n.Metadata.Annotations[joinedAnnotation],
		n.Metadata.Created.UTC().Format(time.RFC3339)) // it has just registered
	if slices.Contains(former, r.ID) ||
		owner != r.ID && owner != "" && !slices.Contains(former, owner) && ownerJoined > string(r.read(joinedFile)) {
		return errors.Join(fmt.Errorf("node %s belongs to a later host of that name; reinstall this one", r.node),
			r.Machine.StopUnit(ctx, "kubelet.service"))
	}
	return nil
}

// hasNoSuccessor is the first check of a server among several. If it was forgotten, its own API server has lost the
// store and no later step runs, but its kubelet still reaches the others.
func (r *reconciler) hasNoSuccessor(ctx context.Context) error {
	if !r.control || r.alone || !r.runsPods(ctx) || r.read(joinedFile) == nil {
		return nil
	}
	within, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if node, err := r.getNode(within); err == nil { // later steps report the API
		return r.yieldNode(ctx, node)
	}
	return nil
}

func (r *reconciler) nodeReady(ctx context.Context) error {
	if err := component.CrashLoop(ctx, r.Machine, "kubelet.service"); err != nil {
		return err
	}
	node, err := r.getNode(ctx)
	if err != nil {
		return err
	}
	for _, c := range node.Status.Conditions {
		if c.Type == "Ready" {
			if c.Status == "True" {
				return nil
			}
			return fmt.Errorf("node %s is not ready: %s", r.node, c.Message)
		}
	}
	return fmt.Errorf("node %s has not reported its state yet", r.node)
}
