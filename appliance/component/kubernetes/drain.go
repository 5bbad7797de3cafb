package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// cordonAnnotation marks a node that was cordoned for a lock or a restart. Only such nodes are uncordoned.
const cordonAnnotation = "roost/locked"

// Drain cordons the node and evicts its pods, like kubectl drain: it respects disruption budgets, and leaves pods
// without a controller, as well as stranded ones. With force, it deletes them all. The kubelet's certificate is
// sufficient for its own node.
func (a *Agent) Drain(ctx context.Context, c *spec.Config, force bool) (left []string, err error) {
	var blocked []string
	err = a.asNode(c, func(client *kube.Client) (err error) {
		left, blocked, err = drain(ctx, client, a.Node, force, func(pods []nodePod) (map[string]string, error) {
			return a.findStranded(ctx, c, client, pods)
		})
		return err
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.blocked = blockedEvictions{at: a.Now(), pods: blocked}
	return left, err
}

// Uncordon lets pods run on the node again if Drain cordoned it.
func (a *Agent) Uncordon(ctx context.Context, c *spec.Config) error {
	return a.asNode(c, func(client *kube.Client) error { return uncordon(ctx, client, a.Node) })
}

// drain returns why each pod is still on the node. blocked has the reasons of those that are not terminating.
func drain(
	ctx context.Context, client *kube.Client, name string, force bool,
	findStranded func([]nodePod) (map[string]string, error),
) (left, blocked []string, err error) {
	err = cordonNode(ctx, client, name)
	if errors.Is(err, kube.ErrNotFound) {
		return nil, nil, nil // it has not joined the cluster, so it has no pods
	}
	if err != nil {
		return nil, nil, err
	}
	pods, err := podsOf(ctx, client, name)
	pods = slices.DeleteFunc(pods, nodePod.skipsDrain)
	var stranded map[string]string
	if err == nil && !force {
		stranded, err = findStranded(pods)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, p := range pods {
		blocker := stranded[p.String()]
		if blocker == "" {
			blocker = p.evict(ctx, client, force)
		}
		if blocker != "" {
			blocked = append(blocked, blocker)
		}
		left = append(left, cmp.Or(blocker, p.terminating()))
	}
	slices.Sort(left)
	slices.Sort(blocked)
	return left, blocked, nil
}

// cordonNode cordons a node, unless it is cordoned already.
func cordonNode(ctx context.Context, client *kube.Client, name string) error {
	node, err := cordonOf(ctx, client, name)
	if err != nil || node.Spec.Unschedulable {
		return err
	}
	return client.MergePatch(ctx, kube.NodePath(name), kube.Object{
		"metadata": kube.Object{"annotations": kube.Object{cordonAnnotation: "true"}},
		"spec":     kube.Object{"unschedulable": true},
	})
}

func uncordon(ctx context.Context, client *kube.Client, name string) error {
	node, err := cordonOf(ctx, client, name)
	if errors.Is(err, kube.ErrNotFound) || err == nil && node.Metadata.Annotations[cordonAnnotation] == "" {
		return nil
	}
	if err != nil {
		return err
	}
	return client.MergePatch(ctx, kube.NodePath(name), kube.Object{
		"metadata": kube.Object{"annotations": kube.Object{cordonAnnotation: nil}},
		"spec":     kube.Object{"unschedulable": nil},
	})
}

func (a *Agent) asNode(c *spec.Config, f func(*kube.Client) error) error {
	p, err := a.plan(c)
	if err != nil {
		return err
	}
	return (&reconciler{Agent: a, plan: p}).withClient(certKubelet, f)
}

// cordon is the subset of a Node that shows whether it is cordoned.
type cordon struct {
	Metadata struct {
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		Unschedulable bool `json:"unschedulable"`
	} `json:"spec"`
}

func cordonOf(ctx context.Context, client *kube.Client, node string) (*cordon, error) {
	c := &cordon{}
	return c, client.Get(ctx, kube.NodePath(node), c)
}

func podsOf(ctx context.Context, client *kube.Client, node string) ([]nodePod, error) {
	list := struct {
		Items []nodePod `json:"items"`
	}{}
	err := client.Get(ctx, "/api/v1/pods?fieldSelector="+url.QueryEscape("spec.nodeName="+node), &list)
	return list.Items, err
}

// skipsDrain reports whether a pod belongs to the node or to the cluster itself, or has finished.
func (g nodePod) skipsDrain() bool {
	for _, owner := range g.Metadata.OwnerReferences {
		if owner.Kind == "DaemonSet" || owner.Kind == "Node" { // the latter are static pods
			return true
		}
	}
	return g.finished() || strings.HasPrefix(g.Spec.Priority, "system-")
}

func (g nodePod) finished() bool { return g.Status.Phase == "Succeeded" || g.Status.Phase == "Failed" }

// terminating returns the reason why a pod that has accepted its eviction is still on the node.
func (g nodePod) terminating() string { return "pod " + g.String() + " is terminating" }

// evict evicts or deletes a pod. It returns why that is not possible, or "" if the pod is terminating.
func (g nodePod) evict(ctx context.Context, client *kube.Client, force bool) string {
	path := g.path()
	var err error
	switch {
	case g.Metadata.Deleted != "":
	case force:
		err = client.Do(ctx, http.MethodDelete, path, "", nil, nil)
	case len(g.Metadata.OwnerReferences) == 0:
		return fmt.Sprintf("pod %s has no controller such as a Deployment, so nothing would start it again: "+
			"delete it, or lock with --force", g)
	default:
		var body []byte
		body, err = json.Marshal(kube.Object{
			"apiVersion": "policy/v1", "kind": "Eviction",
			"metadata": kube.Object{"name": g.Metadata.Name, "namespace": g.Metadata.Namespace},
		})
		if err == nil {
			err = client.Do(ctx, http.MethodPost, path+"/eviction", "application/json", body, nil)
		}
	}
	if err != nil && !errors.Is(err, kube.ErrNotFound) {
		reason := err.Error()
		if response, ok := errors.AsType[*kube.StatusError](err); ok {
			reason = fmt.Sprintf("%d %s", response.Status, response.Message)
		}
		return fmt.Sprintf("pod %s cannot be evicted: %s", g, reason)
	}
	return ""
}
