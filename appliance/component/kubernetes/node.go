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

func (b *reconciler) getNode(ctx context.Context) (*node, error) {
	out := &node{}
	err := b.withClient(certKubelet, func(r *kube.Client) error { return r.Get(ctx, "/api/v1/nodes/"+b.node, out) })
	return out, err
}

// hasNetwork returns nil once the cluster has assigned a pod CIDR to this node, and writes the CNI configuration for
// it.
func (b *reconciler) hasNetwork(ctx context.Context) error {
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	if node.Spec.PodCIDR == "" {
		return errors.New("the cluster has not assigned pod addresses to this node yet")
	}
	if _, err := netip.ParsePrefix(node.Spec.PodCIDR); err != nil {
		return fmt.Errorf("cannot use the pod addresses of this node: %w", err)
	}
	return component.File{Path: netFile, Mode: 0o644, Text: b.network(node.Spec.PodCIDR)}.Write(b.Root)
}

// controlRole is the label of nodes with a control plane. The kubelet may not set it itself.
const controlRole = "node-role.kubernetes.io/control-plane"

func (b *reconciler) setRole(ctx context.Context) error {
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	if _, ok := node.Metadata.Labels[controlRole]; ok {
		return nil
	}
	return b.withClient(certRoost, func(r *kube.Client) error {
		return r.Apply(ctx, kube.Object{
			"apiVersion": "v1", "kind": "Node",
			"metadata": kube.Object{"name": b.node, "labels": kube.Object{controlRole: ""}},
		})
	})
}

// Names of nodes are reused, so each node records the host to which it belongs.
const (
	hostLabel        = "roost/host"   // host ID; the kubelet sets it when it registers
	joinedAnnotation = "roost/joined" // when that host first ran Kubernetes, in UTC as in RFC 3339
	joinedFile       = "joined"       // the same time, on the host
	// IDs of the forgotten hosts of that name, separated by commas. Unlike the times, they depend on no clock.
	formerAnnotation = "roost/former-hosts"
)

// witnessTaint keeps pods off a witness, which is often small or in another network. It is set only when the node
// registers, so existing nodes keep their pods, and an admin can remove it.
const witnessTaint = "roost/witness"

// claimNode makes the node of this name this host's, before the kubelet adopts its pods. It waits while a forgotten
// host's node is being removed. If a later host has the node, this one was forgotten, and its kubelet must not run.
func (b *reconciler) claimNode(ctx context.Context) error {
	joined := string(b.read(joinedFile))
	if joined == "" {
		joined = b.Now().UTC().Format(time.RFC3339)
		if err := b.Keys.Write(joinedFile, []byte(joined)); err != nil {
			return err
		}
	}
	node, err := b.getNode(ctx)
	if errors.Is(err, kube.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	owner, have := node.Metadata.Labels[hostLabel], node.Metadata.Annotations
	want := kube.Object{joinedAnnotation: joined, revisionAnnotation: b.addonRevision()}
	if former := b.formerHosts(node); len(former) > 0 {
		want[formerAnnotation] = strings.Join(former, ",")
	}
	if d := b.placement.Removing(b.node); d != nil && owns(d, node) {
		return fmt.Errorf("waiting for the removal of the former host %s; 'roost site status' shows it", b.node)
	}
	if err := b.yieldNode(ctx, node); err != nil {
		return err
	}
	current := owner == b.ID
	for key, value := range want {
		current = current && have[key] == value
	}
	if current {
		return nil
	}
	b.attempt(ctx, "node name", func(ctx context.Context) error {
		return b.withClient(certKubelet, func(r *kube.Client) error {
			return r.MergePatch(ctx, kube.NodePath(b.node),
				kube.Object{"metadata": kube.Object{"labels": kube.Object{hostLabel: b.ID}, "annotations": want}})
		})
	})
	return nil
}

// formerHosts returns the IDs of the forgotten hosts with this one's name, from the placement and from the node.
func (b *reconciler) formerHosts(n *node) []string {
	ids := strings.FieldsFunc(n.Metadata.Annotations[formerAnnotation], func(r rune) bool { return r == ',' })
	for _, d := range b.placement.Departures {
		if d.Name == b.node && d.Host != b.ID && !slices.Contains(ids, d.Host) {
			ids = append(ids, d.Host)
		}
	}
	return ids
}

// yieldNode stops the kubelet, and returns an error, if a node belongs to a later host than this one.
func (b *reconciler) yieldNode(ctx context.Context, n *node) error {
	owner, former := n.Metadata.Labels[hostLabel], b.formerHosts(n)
	ownerJoined := cmp.Or(n.Metadata.Annotations[joinedAnnotation],
		n.Metadata.Created.UTC().Format(time.RFC3339)) // it has just registered
	if slices.Contains(former, b.ID) ||
		owner != b.ID && owner != "" && !slices.Contains(former, owner) && ownerJoined > string(b.read(joinedFile)) {
		return errors.Join(fmt.Errorf("node %s belongs to a later host of that name; reinstall this one", b.node),
			b.Machine.StopUnit(ctx, "kubelet.service"))
	}
	return nil
}

// hasNoSuccessor is the first check of a server among several. If it was forgotten, its own API server has lost the
// store and no later step runs, but its kubelet still reaches the others.
func (b *reconciler) hasNoSuccessor(ctx context.Context) error {
	if !b.control || b.alone || !b.runsPods(ctx) || b.read(joinedFile) == nil {
		return nil
	}
	within, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if node, err := b.getNode(within); err == nil { // later steps report the API
		return b.yieldNode(ctx, node)
	}
	return nil
}

func (b *reconciler) nodeReady(ctx context.Context) error {
	if err := component.CrashLoop(ctx, b.Machine, "kubelet.service"); err != nil {
		return err
	}
	node, err := b.getNode(ctx)
	if err != nil {
		return err
	}
	for _, c := range node.Status.Conditions {
		if c.Type == "Ready" {
			if c.Status == "True" {
				return nil
			}
			return fmt.Errorf("node %s is not ready: %s", b.node, c.Message)
		}
	}
	return fmt.Errorf("node %s has not reported its state yet", b.node)
}
