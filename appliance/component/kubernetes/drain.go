package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// cordonMark is the annotation of a node that was cordoned because its host was locked. Others are not uncordoned.
const cordonMark = "roost/locked"

// Drain cordons the node and evicts its pods, as kubectl drain does: disruption budgets hold, and pods that nothing
// would start again stay. If forced, it deletes them all. The kubelet's certificate suffices for its own node.
func (h *Host) Drain(ctx context.Context, c *spec.Config, force bool) (left []string, err error) {
	err = h.asNode(c, func(r *remote) (err error) {
		left, err = drain(ctx, r, h.Node, force)
		return err
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refused = refusals{at: h.Now()}
	for _, pod := range left {
		if !strings.HasSuffix(pod, ending) {
			h.refused.pods = append(h.refused.pods, pod)
		}
	}
	return left, err
}

// Uncordon lets pods run on the node again if Drain cordoned it.
func (h *Host) Uncordon(ctx context.Context, c *spec.Config) error {
	return h.asNode(c, func(r *remote) error { return uncordon(ctx, r, h.Node) })
}

func drain(ctx context.Context, r *remote, name string, force bool) (left []string, err error) {
	node, err := cordonOf(ctx, r, name)
	if errors.Is(err, errAbsent) {
		return nil, nil // it has not joined the cluster, so it has no pods
	}
	if err == nil && !node.Spec.Unschedulable {
		err = mergePatch(ctx, r, nodePath(name), object{
			"metadata": object{"annotations": object{cordonMark: "true"}},
			"spec":     object{"unschedulable": true},
		})
	}
	if err != nil {
		return nil, err
	}
	pods, err := podsOf(ctx, r, name)
	for _, p := range pods {
		if !p.stays() {
			left = append(left, p.leave(ctx, r, force))
		}
	}
	slices.Sort(left)
	return left, err
}

func uncordon(ctx context.Context, r *remote, name string) error {
	node, err := cordonOf(ctx, r, name)
	if errors.Is(err, errAbsent) || err == nil && node.Metadata.Annotations[cordonMark] == "" {
		return nil
	}
	if err != nil {
		return err
	}
	return mergePatch(ctx, r, nodePath(name), object{
		"metadata": object{"annotations": object{cordonMark: nil}},
		"spec":     object{"unschedulable": nil},
	})
}

func nodePath(name string) string { return "/api/v1/nodes/" + url.PathEscape(name) }

func (h *Host) asNode(c *spec.Config, f func(*remote) error) error {
	p, err := h.plan(c)
	if err != nil {
		return err
	}
	return (&bringUp{Host: h, plan: p}).ask(certKubelet, f)
}

// cordon is what a Node object tells about who may place pods there.
type cordon struct {
	Metadata struct {
		Annotations map[string]string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		Unschedulable bool `json:"unschedulable"`
	} `json:"spec"`
}

func cordonOf(ctx context.Context, r *remote, node string) (*cordon, error) {
	c := &cordon{}
	return c, r.get(ctx, nodePath(node), c)
}

func mergePatch(ctx context.Context, r *remote, path string, change object) error {
	body, err := json.Marshal(change)
	if err != nil {
		return err
	}
	return r.ask(ctx, http.MethodPatch, path, "application/merge-patch+json", body, nil)
}

func podsOf(ctx context.Context, r *remote, node string) ([]guest, error) {
	list := struct {
		Items []guest `json:"items"`
	}{}
	err := r.get(ctx, "/api/v1/pods?fieldSelector="+url.QueryEscape("spec.nodeName="+node), &list)
	return list.Items, err
}

// stays reports whether a pod belongs to the node or to the cluster itself, or has ended.
func (g guest) stays() bool {
	for _, owner := range g.Metadata.OwnerReferences {
		if owner.Kind == "DaemonSet" || owner.Kind == "Node" { // the latter are static pods
			return true
		}
	}
	return g.ended() || strings.HasPrefix(g.Spec.Priority, "system-")
}

func (g guest) ended() bool { return g.Status.Phase == "Succeeded" || g.Status.Phase == "Failed" }

const ending = " is ending" // what leave returns for a pod that obeys

// leave asks a pod to leave the node, and returns why it is still there.
func (g guest) leave(ctx context.Context, r *remote, force bool) string {
	path := "/api/v1/namespaces/" + url.PathEscape(g.Metadata.Namespace) + "/pods/" + url.PathEscape(g.Metadata.Name)
	var err error
	switch {
	case g.Metadata.Deleted != "":
	case force:
		err = r.ask(ctx, http.MethodDelete, path, "", nil, nil)
	case len(g.Metadata.OwnerReferences) == 0:
		return fmt.Sprintf("pod %s has no controller such as a Deployment, so nothing would start it again: "+
			"delete it, or lock with --force", g)
	default:
		var body []byte
		body, err = json.Marshal(object{
			"apiVersion": "policy/v1", "kind": "Eviction",
			"metadata": object{"name": g.Metadata.Name, "namespace": g.Metadata.Namespace},
		})
		if err == nil {
			err = r.ask(ctx, http.MethodPost, path+"/eviction", "application/json", body, nil)
		}
	}
	if err != nil && !errors.Is(err, errAbsent) {
		_, why, found := strings.Cut(err.Error(), " in Kubernetes: ")
		if !found {
			why = err.Error()
		}
		return fmt.Sprintf("pod %s cannot leave: %s", g, why)
	}
	return "pod " + g.String() + ending
}
