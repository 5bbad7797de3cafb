package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// Before a planned restart, the node's pods move to other nodes. Unlike kubectl drain, a move does not rely on
// disruption budgets alone: it evicts the pods of one controller a few at a time, and waits until their replacements
// are ready. A service therefore stays available even if all its replicas are on this node.

const (
	// stuckGrace is how long a replacement may be unable to start before the move gives up on its controller.
	stuckGrace = 20 * time.Second
	// errorGrace is how long a move retries while the API fails. The restart may be the fix.
	errorGrace = 30 * time.Second
	// startGrace is how long a pod that is not ready counts as starting, such as one that the previous host has moved.
	startGrace = 5 * time.Minute
	moveExpiry = 2 * time.Minute // a later step begins a new move
)

// move is the progress of a move. If it is lost, the next step starts again from the remaining pods.
type move struct {
	mu      sync.Mutex // guards the fields below
	at      time.Time  // time of the last step
	failing time.Time  // time since which the API fails
	groups  map[string]*replicas
	volumes map[string]bool // the local volumes of the node, whose pods stay
}

// replicas are the pods of one controller, such as a ReplicaSet.
type replicas struct {
	namespace, name string
	want            int       // number of pods that were ready or starting when the move began
	stuck           time.Time // time since which a replacement cannot start
	// The pods that were on the node when the move began, by name and UID. A later one ignores the cordon, so
	// evicting it would only replace it on this node again.
	original map[string]bool
}

// Move takes the next step of moving this node's pods, and returns what it is waiting for.
func (a *Agent) Move(ctx context.Context, c *spec.Config) (left []string) {
	m := &a.move
	now := a.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.at) > moveExpiry {
		m.failing = time.Time{}
		m.groups = map[string]*replicas{}
	}
	m.at = now
	m.volumes = a.usedLocalVolumes()
	p, err := a.plan(c)
	if err == nil {
		r := &reconciler{Agent: a, plan: p}
		err = r.withClient(certKubelet, func(node *kube.Client) error {
			// The kubelet may list only the pods of its node.
			return r.withClient(certPolicy, func(cluster *kube.Client) (err error) {
				left, err = m.step(ctx, node, cluster, a.Node)
				return err
			})
		})
	}
	if err == nil {
		m.failing = time.Time{}
		return left
	}
	if m.failing.IsZero() {
		m.failing = now
	}
	if now.Sub(m.failing) >= errorGrace {
		a.Log.Warn("cannot move pods", "error", err)
		return nil
	}
	return []string{err.Error()}
}

func (m *move) step(ctx context.Context, node, cluster *kube.Client, name string) (left []string, err error) {
	if err := cordonNode(ctx, node, name); err != nil {
		return nil, err
	}
	local, err := podsOf(ctx, node, name)
	if err == nil {
		err = pinPods(ctx, node, local, m.volumes)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range local {
		if owner := p.controller(); p.moves() && m.groups[owner.UID] == nil {
			m.groups[owner.UID] = &replicas{namespace: p.Metadata.Namespace, name: owner.Kind + " " + owner.Name}
		}
	}
	namespaces := map[string][]nodePod{}
	for uid, g := range m.groups {
		pods, listed := namespaces[g.namespace]
		if !listed {
			list := struct{ Items []nodePod }{}
			if err := cluster.Get(ctx, "/api/v1/namespaces/"+url.PathEscape(g.namespace)+"/pods", &list); err != nil {
				return nil, err
			}
			pods = list.Items
			namespaces[g.namespace] = list.Items
		}
		pods = slices.DeleteFunc(slices.Clone(pods), func(p nodePod) bool { return p.controller().UID != uid })
		evict, waits := g.next(pods, name, m.at)
		for _, p := range evict {
			left = append(left, cmp.Or(p.evict(ctx, node, false), p.terminating()))
		}
		left = append(left, waits...)
	}
	slices.Sort(left)
	return left, nil
}

// next returns the pods to evict from a node now, and what else the move is waiting for. pods are all pods of the
// controller. At most a quarter of them, or one, is missing at any time.
func (g *replicas) next(pods []nodePod, node string, now time.Time) (evict []nodePod, waits []string) {
	ready := 0
	starting := 0
	stuck := false
	var serving []nodePod
	if g.original == nil {
		g.original = map[string]bool{}
		for _, p := range pods {
			g.original[p.identity()] = p.Spec.Node == node
		}
	}
	for _, p := range pods {
		if p.serves() {
			ready++
		} else if p.starts(now) {
			starting++
		}
		switch {
		case p.finished():
		case !g.original[p.identity()]:
			stuck = stuck || p.cannotStart()
		case p.Metadata.Deleted != "":
			waits = append(waits, p.terminating())
		case p.serves():
			serving = append(serving, p)
		default:
			evict = append(evict, p)
		}
	}
	if g.want == 0 {
		g.want = ready + starting
	}
	if !stuck || ready >= g.want {
		g.stuck = time.Time{}
	} else if g.stuck.IsZero() {
		g.stuck = now
	}
	if !g.stuck.IsZero() && now.Sub(g.stuck) >= stuckGrace {
		return nil, waits // the remaining pods serve until the shutdown
	}
	spare := max(1, g.want/4) - max(0, g.want-ready)
	evict = append(evict, serving[:min(max(spare, 0), len(serving))]...)
	if ready < g.want {
		waits = append(waits, fmt.Sprintf("%s in %s has %d of %d pods ready", g.name, g.namespace, ready, g.want))
	}
	return evict, waits
}

// moves reports whether a controller replaces the pod on another node. The pods of a Job get as much time as possible
// to complete instead.
func (g nodePod) moves() bool {
	return !g.finished() && !g.pinned &&
		!slices.Contains([]string{"", "DaemonSet", "Node", "Job"}, g.controller().Kind)
}

// identity distinguishes a pod from its replacement, which has the same name in a StatefulSet.
func (g nodePod) identity() string { return g.Metadata.Name + " " + g.Metadata.UID }

func (g nodePod) controller() podOwner {
	for _, owner := range g.Metadata.OwnerReferences {
		if owner.Controller {
			return owner
		}
	}
	return podOwner{}
}

// serves reports whether services send requests to the pod.
func (g nodePod) serves() bool {
	return g.Metadata.Deleted == "" && !g.finished() && slices.ContainsFunc(g.Status.Conditions, kube.IsReady)
}

// starts reports whether a pod that is not ready can be expected to become so.
func (g nodePod) starts(now time.Time) bool {
	overdue := func(c kube.TimedCondition) bool { return c.Type == "Ready" && now.Sub(c.Since) > startGrace }
	return g.Metadata.Deleted == "" && !g.finished() && !slices.ContainsFunc(g.Status.Conditions, overdue)
}

// cannotStart reports whether the pod fits on no node, has no image or crashes.
func (g nodePod) cannotStart() bool {
	failures := []string{"ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "CrashLoopBackOff"}
	for _, c := range g.Status.Containers {
		if slices.Contains(failures, c.State.Waiting.Reason) {
			return true
		}
	}
	return slices.ContainsFunc(g.Status.Conditions, func(c kube.TimedCondition) bool {
		return c.Type == "PodScheduled" && c.Status == "False"
	})
}

// hasOtherNode reports whether a node other than the named one is ready and accepts pods without tolerations. It reads
// only a few nodes, because every host calls it twice a minute; a larger cluster is assumed to have one. The only
// server assumes nothing: its node stays cordoned during a trial, whose health gate needs a pod of the cluster DNS.
func hasOtherNode(ctx context.Context, client *kube.Client, name string, onlyServer bool) (bool, error) {
	list := struct {
		Metadata struct{ Continue string }
		Items    []nodeState
	}{}
	selector := url.QueryEscape("spec.unschedulable=false,metadata.name!=" + name)
	err := client.Get(ctx, "/api/v1/nodes?limit=5&fieldSelector="+selector, &list)
	ready := func(c kube.PodCondition) bool { return c.Type == "Ready" && c.Status == "True" }
	for _, n := range list.Items {
		if n.isSchedulable() && slices.ContainsFunc(n.Status.Conditions, ready) {
			return true, nil
		}
	}
	return list.Metadata.Continue != "" && !onlyServer, err
}
