package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	reference "github.com/google/go-containerregistry/pkg/name"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// A running pod is stranded if its replacement may be scheduled to a node that cannot get its image. That replacement
// would stay there in ImagePullBackOff, even after this host has returned. Leaving the pod until the shutdown has the
// same result, so a stranded pod blocks a restart and a lock.

const (
	verdictAge = 30 * time.Second // age at which the site is asked for an image again
	// strandedGrace is how long a result remains valid while it cannot be renewed, as during a failover.
	strandedGrace = 2 * time.Minute

	userRegistriesDir = "etc/containerd/certs.d"
)

// podNeeds is the part of a pod's spec that determines its images and its nodes.
type podNeeds struct {
	Containers, InitContainers []struct{ Image, ImagePullPolicy string }
	ImagePullSecrets           []struct{}
	NodeSelector               map[string]string
	Affinity                   struct {
		NodeAffinity struct {
			Required struct{ NodeSelectorTerms []kube.Selector } `json:"requiredDuringSchedulingIgnoredDuringExecution"`
		}
	}
}

// podImage is an image of a pod, in the form of an image volume.
type podImage struct{ Reference, PullPolicy string }

func (g nodePod) images() (list []podImage) {
	for _, c := range slices.Concat(g.Spec.InitContainers, g.Spec.Containers) {
		list = append(list, podImage{c.Image, c.ImagePullPolicy})
	}
	for _, v := range g.Spec.Volumes {
		if v.Image != nil {
			list = append(list, *v.Image)
		}
	}
	return list
}

// pullRequest is an image, and whether its pod has a pull secret.
type pullRequest struct {
	image     string
	hasSecret bool
}

func (g nodePod) request(i podImage) pullRequest {
	return pullRequest{i.Reference, len(g.Spec.ImagePullSecrets) > 0}
}

// pullVerdict is the site's response to a [pullRequest].
type pullVerdict struct {
	obstacle string
	at       time.Time
}

// CheckStop is like [Agent.Stop], and first looks for stranded pods. That may use the uplink, so Stop only repeats the
// result.
func (a *Agent) CheckStop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	var stranded map[string]string
	err := a.asNode(c, func(client *kube.Client) error {
		pods, err := podsOf(ctx, client, a.Node)
		if err == nil {
			stranded, err = a.findStranded(ctx, c, client, pods)
		}
		return err
	})
	if err == nil {
		a.mu.Lock()
		a.stranded = blockedEvictions{at: a.Now(), pods: slices.Sorted(maps.Values(stranded))}
		a.mu.Unlock()
	}
	impact, err := a.Stop(ctx, c)
	impact.Blockers = a.strandedBlockers()
	if impact.Blockers != nil {
		return impact, nil
	}
	return impact, err
}

// strandedBlockers returns the result of a recent [Agent.CheckStop].
func (a *Agent) strandedBlockers() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.stranded.pods) == 0 || a.Now().Sub(a.stranded.at).Abs() > strandedGrace {
		return nil
	}
	return []string{a.stranded.summary()}
}

// findStranded returns the stranded ones among the pods of this node, each with the reason.
func (a *Agent) findStranded(
	ctx context.Context, c *spec.Config, node *kube.Client, pods []nodePod,
) (map[string]string, error) {
	// Nodes may reach registries that the site's registry does not use.
	own, _ := os.ReadDir(filepath.Join("/", a.Root, userRegistriesDir))
	if a.CheckPull == nil || !c.Kubernetes.UsesSiteRegistry() || len(own) > 0 {
		return nil, nil
	}
	pods = slices.Clone(pods)
	if err := pinPods(ctx, node, pods, a.usedLocalVolumes()); err != nil {
		return nil, err
	}
	pods = slices.DeleteFunc(pods, func(p nodePod) bool {
		return !p.moves() || p.Status.Phase != "Running" || p.Metadata.Deleted != ""
	})
	verdicts := a.checkPulls(ctx, pods)
	others := sync.OnceValues(func() ([]imageNode, error) {
		return a.otherNodes(ctx, c)
	})
	stranded := map[string]string{}
	for _, p := range pods {
		for _, i := range p.images() {
			obstacle := verdicts[p.request(i)].obstacle
			if i.PullPolicy == "Never" {
				obstacle = "its pull policy is Never"
			}
			if obstacle == "" || a.isBuiltIn(i) {
				continue
			}
			nodes, err := others()
			if err != nil {
				return nil, err
			}
			if at := slices.IndexFunc(nodes, func(n imageNode) bool { return n.accepts(p) && !n.has(i) }); at >= 0 {
				stranded[p.String()] = strandedReason(p, i, nodes[at].Metadata.Name, obstacle)
			}
		}
	}
	return stranded, nil
}

func strandedReason(p nodePod, i podImage, node, obstacle string) string {
	remedy := "add it with roost registry import"
	if i.PullPolicy == "Never" {
		remedy = "change that policy, and " + remedy
	}
	return fmt.Sprintf("pod %s cannot move, because node %s cannot get the image %s: %s; %s",
		p, node, i.Reference, obstacle, remedy)
}

// isBuiltIn reports whether every node has an image from its release, and does not pull it.
func (a *Agent) isBuiltIn(i podImage) bool {
	return i.PullPolicy != "Always" && i.isAmong(a.containers())
}

func (i podImage) isAmong(names []string) bool {
	want, err := reference.ParseReference(i.Reference)
	return err == nil && slices.ContainsFunc(names, func(name string) bool {
		have, err := reference.ParseReference(name)
		return err == nil && have.Name() == want.Name()
	})
}

// checkPulls asks the site for the images of pods, all at once, because each may wait for a timeout. If the site does
// not respond, nothing is known against an image: the restart may be the fix.
func (a *Agent) checkPulls(ctx context.Context, pods []nodePod) map[pullRequest]pullVerdict {
	a.mu.Lock()
	last := a.verdicts // never modified
	a.mu.Unlock()
	var requests []pullRequest
	for _, p := range pods {
		for _, i := range p.images() {
			if i.PullPolicy != "Never" && !a.isBuiltIn(i) && !slices.Contains(requests, p.request(i)) {
				requests = append(requests, p.request(i))
			}
		}
	}
	results := make([]pullVerdict, len(requests))
	var group sync.WaitGroup
	for at, q := range requests {
		age := a.Now().Sub(last[q].at).Abs()
		if age < strandedGrace {
			results[at] = last[q]
		}
		if age < verdictAge {
			continue
		}
		group.Go(func() {
			if obstacle, err := a.CheckPull(ctx, q.image, q.hasSecret); err == nil {
				results[at] = pullVerdict{obstacle, a.Now()}
			} else {
				a.Log.Warn("cannot determine whether other nodes can pull an image", "error", err)
			}
		})
	}
	group.Wait()
	verdicts := map[pullRequest]pullVerdict{}
	for at, q := range requests {
		verdicts[q] = results[at]
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.verdicts = verdicts
	return verdicts
}

// imageNode is the part of a Node that determines whether a pod could start there.
type imageNode struct {
	Metadata kube.Meta
	Spec     struct {
		Unschedulable bool
		Taints        []struct{ Key, Value, Effect string }
	}
	Status struct {
		Conditions []kube.TimedCondition
		Images     []struct{ Names []string } // only the 50 largest
	}
}

// otherNodes returns all nodes but this one, sorted by name.
func (a *Agent) otherNodes(ctx context.Context, c *spec.Config) (list []imageNode, err error) {
	p, err := a.plan(c)
	if err != nil {
		return nil, err
	}
	var nodes map[string]imageNode
	err = (&reconciler{Agent: a, plan: p}).withClient(certProxy, func(client *kube.Client) (err error) {
		nodes, err = kube.ListByName(ctx, client, "/api/v1/nodes", func(n *imageNode) kube.Meta { return n.Metadata })
		return err
	})
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		if n := nodes[key]; n.Metadata.Name != a.Node {
			list = append(list, n)
		}
	}
	return list, err
}

// accepts reports whether the scheduler may choose the node for a pod. It ignores resources and other pods.
func (n imageNode) accepts(p nodePod) bool {
	for _, taint := range n.Spec.Taints {
		if taint.Effect != "PreferNoSchedule" && !slices.ContainsFunc(p.Spec.Tolerations, func(t kube.Toleration) bool {
			return (t.Key == "" || t.Key == taint.Key) && (t.Effect == "" || t.Effect == taint.Effect) &&
				(t.Operator == "Exists" || t.Value == taint.Value)
		}) {
			return false
		}
	}
	matches := func(s kube.Selector) bool { return s.Matches(n.Metadata.Labels) }
	terms := p.Spec.Affinity.NodeAffinity.Required.NodeSelectorTerms
	return !n.Spec.Unschedulable && slices.ContainsFunc(n.Status.Conditions, kube.IsReady) &&
		matches(kube.Selector{MatchLabels: p.Spec.NodeSelector}) &&
		(len(terms) == 0 || slices.ContainsFunc(terms, matches))
}

// has reports whether the node would start an image without a pull.
func (n imageNode) has(i podImage) bool {
	return i.PullPolicy != "Always" &&
		slices.ContainsFunc(n.Status.Images, func(own struct{ Names []string }) bool { return i.isAmong(own.Names) })
}
