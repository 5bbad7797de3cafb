package networkpolicy

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/images/sleep"
)

// Firewall is the machine's packet filter.
type Firewall interface {
	// Load applies an nftables script in one transaction.
	Load(ctx context.Context, program string) error
	// HasTable returns nil if the table exists.
	HasTable(ctx context.Context, table string) error
}

const (
	debounceDelay       = 100 * time.Millisecond // coalesces bursts of changes
	addressPollInterval = 100 * time.Millisecond // interval while a starting pod has no address yet
)

// Enforcer reconciles this node's packet filter with the cluster's network policies, and maintains the routes to the
// pods of other nodes. The last rules stay in effect while the enforcer or the API server is down.
type Enforcer struct {
	Root     string // root directory; / outside of tests
	Firewall Firewall
	Routes   Routes // nil: none are set
	Log      *slog.Logger

	mu      sync.Mutex // guards the fields below
	target  *Target
	changed chan struct{} // closed and replaced when the target changes
	loaded  string        // the active ruleset
	lastErr error
	pods    *kube.Informer[kube.Pod] // all pods of the target
}

// Target is the cluster whose policies are enforced.
type Target struct {
	API     *kube.Client // authorized to watch pods, namespaces and policies
	Nodes   *kube.Client // authorized to watch nodes
	Node    string       // name of this node
	Network string       // cluster CIDR
	Open    bool         // network policies are left to another controller
	Key     string       // identifies the target
}

// SetTarget sets the cluster to watch; nil stops watching.
func (e *Enforcer) SetTarget(t *Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t == nil && e.target == nil || t != nil && e.target != nil && t.Key == e.target.Key {
		return
	}
	e.target = t
	e.loaded = ""
	e.lastErr = nil
	e.pods = nil
	if e.changed != nil {
		close(e.changed)
	}
	e.changed = make(chan struct{})
}

// Target returns the cluster that is watched, or nil.
func (e *Enforcer) Target() *Target {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.target
}

// Check returns nil if the policies of the target with a key are enforced.
func (e *Enforcer) Check(ctx context.Context, key string) error {
	e.mu.Lock()
	t := e.target
	loaded := e.loaded
	lastErr := e.lastErr
	e.mu.Unlock()
	switch {
	case t == nil || t.Key != key:
		return errors.New("network policies are not watched yet")
	case lastErr != nil:
		return lastErr
	case loaded == "":
		return errors.New("network policies have not been read yet")
	}
	if err := e.Firewall.HasTable(ctx, Table); err != nil {
		e.load(ctx, t, loaded) // the table was deleted externally
		return err
	}
	return nil
}

// Run enforces the policies of the current target until ctx is canceled.
func (e *Enforcer) Run(ctx context.Context) error {
	if e.Log == nil {
		e.Log = slog.New(slog.DiscardHandler)
	}
	for hadTarget := false; ctx.Err() == nil; {
		e.mu.Lock()
		if e.changed == nil {
			e.changed = make(chan struct{})
		}
		t := e.target
		changed := e.changed
		e.mu.Unlock()
		if hadTarget && t == nil && e.Routes != nil {
			if err := e.Routes.SetPodRoutes(nil); err != nil {
				e.Log.Warn("cannot remove pod routes; they remain until the next restart", "error", err)
			}
		}
		hadTarget = t != nil
		within, cancel := context.WithCancel(ctx)
		go func() {
			select {
			case <-changed:
				cancel()
			case <-within.Done():
			}
		}()
		if t != nil {
			e.enforce(within, t)
		} else {
			<-within.Done()
		}
		cancel()
	}
	return nil
}

// enforce watches one cluster until ctx is canceled.
func (e *Enforcer) enforce(ctx context.Context, t *Target) {
	notify := make(chan struct{}, 1)
	pods := kube.NewInformer("/api/v1/pods", func(p *kube.Pod) kube.Meta { return p.Metadata }, notify)
	namespaces := kube.NewInformer("/api/v1/namespaces", func(n *kube.Namespace) kube.Meta {
		return n.Metadata
	}, notify)
	policies := kube.NewInformer("/apis/networking.k8s.io/v1/networkpolicies", func(p *policy) kube.Meta {
		return p.Metadata
	}, notify)
	e.mu.Lock()
	if e.target == t {
		e.pods = pods
	}
	e.mu.Unlock()
	var group sync.WaitGroup
	defer group.Wait()
	for _, run := range []func(context.Context, *kube.Client, func(error)){pods.Run, namespaces.Run, policies.Run} {
		group.Go(func() { run(ctx, t.API, e.logWatchError) })
	}
	if e.Routes != nil {
		group.Go(func() { e.route(ctx, t) })
	}
	var poll <-chan time.Time // next poll; nil: wait for a change
	for {
		select {
		case <-ctx.Done():
			return
		case <-notify:
		case <-poll:
		}
		w := snapshot{node: t.Node, network: t.Network}
		var ok [3]bool
		w.pods, ok[0] = pods.All()
		w.namespaces, ok[1] = namespaces.All()
		w.policies, ok[2] = policies.All()
		if ok != [3]bool{true, true, true} {
			continue // an incomplete snapshot would allow or block the wrong traffic
		}
		if t.Open {
			w.policies = nil
		}
		e.exemptPods(w.pods, t.Node)
		// Poll for missing pod addresses only if policies exist. Otherwise a pod that never starts would cost CPU time
		// on a site that uses none.
		poll = nil
		if len(w.policies) > 0 && w.locate(leases(filepath.Join("/", e.Root, resultsDir))) {
			poll = time.After(addressPollInterval)
		}
		program := w.ruleset()
		e.mu.Lock()
		same := program == e.loaded
		e.mu.Unlock()
		if !same {
			e.load(ctx, t, program)
		}
		if !sleep.For(ctx, debounceDelay) {
			return
		}
	}
}

// Pods returns all pods of the cluster by namespace/name, and whether the cache has synced.
func (e *Enforcer) Pods() (map[string]kube.Pod, bool) {
	e.mu.Lock()
	pods := e.pods
	e.mu.Unlock()
	if pods == nil {
		return nil, false
	}
	return pods.All()
}

func (e *Enforcer) load(ctx context.Context, t *Target, program string) {
	err := e.Firewall.Load(ctx, program)
	if err != nil && ctx.Err() != nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.target != t {
		return
	}
	e.lastErr = err
	if err != nil {
		e.loaded = ""
		e.Log.Error("cannot enforce network policies", "error", err)
		return
	}
	e.loaded = program
}

func (e *Enforcer) logWatchError(err error) {
	e.Log.Debug("cannot watch network policies", "error", err)
}
