package kubernetes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/spec"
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
	relistDelay         = 2 * time.Second
	addressPollInterval = 100 * time.Millisecond // while a starting pod has no address yet
	maxEvent            = 4 << 20                // bytes; a Kubernetes object has at most 1.5 MB
)

// Enforcer reconciles this node's packet filter with the cluster's network policies, and maintains the routes to the
// pods of other nodes. The last rules stay in effect while the enforcer or the API server is down.
type Enforcer struct {
	Root     string // root directory; / outside of tests
	Firewall Firewall
	Routes   Routes // nil: none are set
	Log      *slog.Logger

	mu      sync.Mutex // guards the fields below
	target  *target
	changed chan struct{} // closed and replaced when the target changes
	loaded  string        // the active ruleset
	lastErr error
	pods    *informer[pod] // all pods of the target
}

// target is the cluster whose policies are enforced.
type target struct {
	api     *apiClient // authorized to watch pods, namespaces and policies
	nodes   *apiClient // authorized to watch nodes
	node    string     // name of this node
	network string     // cluster CIDR
	open    bool       // network policies are left to another controller
	key     string     // identifies the target
}

// setTarget sets the cluster to watch; nil stops watching.
func (e *Enforcer) setTarget(t *target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t == nil && e.target == nil || t != nil && e.target != nil && t.key == e.target.key {
		return
	}
	e.target, e.loaded, e.lastErr, e.pods = t, "", nil, nil
	if e.changed != nil {
		close(e.changed)
	}
	e.changed = make(chan struct{})
}

// currentTarget returns the cluster that is watched, or nil.
func (e *Enforcer) currentTarget() *target {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.target
}

// check returns nil if the policies of the target with a key are enforced.
func (e *Enforcer) check(ctx context.Context, key string) error {
	e.mu.Lock()
	t, loaded, lastErr := e.target, e.loaded, e.lastErr
	e.mu.Unlock()
	switch {
	case t == nil || t.key != key:
		return errors.New("network policies are not watched yet")
	case lastErr != nil:
		return lastErr
	case loaded == "":
		return errors.New("network policies have not been read yet")
	}
	if err := e.Firewall.HasTable(ctx, table); err != nil {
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
		t, changed := e.target, e.changed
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
func (e *Enforcer) enforce(ctx context.Context, t *target) {
	notify := make(chan struct{}, 1)
	pods := newInformer("/api/v1/pods", func(p *pod) meta { return p.Metadata }, notify)
	namespaces := newInformer("/api/v1/namespaces", func(n *namespace) meta { return n.Metadata }, notify)
	policies := newInformer("/apis/networking.k8s.io/v1/networkpolicies", func(p *policy) meta {
		return p.Metadata
	}, notify)
	e.mu.Lock()
	if e.target == t {
		e.pods = pods
	}
	e.mu.Unlock()
	var group sync.WaitGroup
	defer group.Wait()
	for _, run := range []func(context.Context, *apiClient, func(error)){pods.run, namespaces.run, policies.run} {
		group.Go(func() { run(ctx, t.api, e.logWatchError) })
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
		w := snapshot{node: t.node, network: t.network}
		var ok [3]bool
		w.pods, ok[0] = pods.all()
		w.namespaces, ok[1] = namespaces.all()
		w.policies, ok[2] = policies.all()
		if ok != [3]bool{true, true, true} {
			continue // an incomplete snapshot would allow or block the wrong traffic
		}
		if t.open {
			w.policies = nil
		}
		e.exemptPods(w.pods, t.node)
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

// cachedPods returns all pods of the cluster by namespace/name, and whether the cache has synced.
func (e *Enforcer) cachedPods() (map[string]pod, bool) {
	e.mu.Lock()
	pods := e.pods
	e.mu.Unlock()
	if pods == nil {
		return nil, false
	}
	return pods.all()
}

func (e *Enforcer) load(ctx context.Context, t *target, program string) {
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

// hasPolicies returns nil if network policies are enforced.
func (b *reconciler) hasPolicies(ctx context.Context) error {
	return b.Enforcer.check(ctx, b.policyKey())
}

func (b *reconciler) policyKey() string {
	sum := sha256.Sum256(slices.Concat(b.read(certPolicy+".crt"), b.read(certProxy+".crt")))
	return fmt.Sprintf("%s %s %x %v", b.node, b.spec.Pods, sum, b.spec.Disables(spec.AddonNetworkPolicy))
}

func (b *reconciler) enforcePolicies(context.Context) error {
	r, err := b.api(certPolicy)
	if err != nil {
		return err
	}
	// kube-proxy may watch nodes in every cluster. A new permission would arrive only with the controller's update,
	// which comes last.
	nodes, err := b.api(certProxy)
	if err != nil {
		return err
	}
	b.Enforcer.setTarget(&target{api: r, nodes: nodes, node: b.node, network: b.spec.Pods, key: b.policyKey(),
		open: b.spec.Disables(spec.AddonNetworkPolicy)})
	return nil
}

// informer caches all objects of one kind and updates them with a watch.
type informer[T any] struct {
	path   string
	name   func(*T) meta
	notify chan<- struct{}

	mu    sync.Mutex // guards items
	items map[string]T
}

// newInformer returns an empty cache of the objects at a path. metadata returns the metadata of an object. Each change
// sends to notify, unless that would block.
func newInformer[T any](path string, metadata func(*T) meta, notify chan<- struct{}) *informer[T] {
	return &informer[T]{path: path, name: metadata, notify: notify}
}

// listByName returns all objects at a path, by namespace/name or by name. It reads them in pages.
func listByName[T any](ctx context.Context, r *apiClient, path string, metadata func(*T) meta) (map[string]T, error) {
	all := newInformer(path, metadata, nil)
	_, err := all.list(ctx, r)
	return all.items, err
}

// all returns a copy of the objects, and whether the cache has synced.
func (c *informer[T]) all() (map[string]T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make(map[string]T, len(c.items))
	for key, value := range c.items {
		out[key] = value
	}
	return out, c.items != nil
}

func (c *informer[T]) changed() {
	select {
	case c.notify <- struct{}{}:
	default:
	}
}

// run lists and watches until ctx is canceled (Kubernetes API concepts, "Efficient detection of changes").
func (c *informer[T]) run(ctx context.Context, api *apiClient, onError func(error)) {
	for ctx.Err() == nil {
		version, err := c.list(ctx, api)
		for err == nil {
			version, err = c.watch(ctx, api, version)
		}
		onError(err)
		timer := time.NewTimer(relistDelay)
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
		timer.Stop()
	}
}

func (c *informer[T]) key(item *T) string {
	m := c.name(item)
	if m.Namespace == "" {
		return m.Name
	}
	return m.Namespace + "/" + m.Name
}

const pageSize = 500 // objects; all pods of a large cluster would be many megabytes

func (c *informer[T]) list(ctx context.Context, api *apiClient) (version string, err error) {
	items := map[string]T{}
	for next := ""; ; {
		page := struct {
			Metadata struct {
				ResourceVersion string `json:"resourceVersion"`
				Continue        string `json:"continue"`
			} `json:"metadata"`
			Items []T `json:"items"`
		}{}
		path := fmt.Sprintf("%s?limit=%d&continue=%s", c.path, pageSize, url.QueryEscape(next))
		if err := api.get(ctx, path, &page); err != nil {
			return "", err
		}
		for i := range page.Items {
			items[c.key(&page.Items[i])] = page.Items[i]
		}
		if next = page.Metadata.Continue; next == "" {
			version = page.Metadata.ResourceVersion
			break
		}
	}
	c.mu.Lock()
	c.items = items
	c.mu.Unlock()
	c.changed()
	return version, nil
}

// watch applies changes after a resource version until the server closes the stream, which it does every few minutes.
func (c *informer[T]) watch(ctx context.Context, api *apiClient, version string) (string, error) {
	response, err := api.send(ctx, http.MethodGet, c.path+"?watch=1&allowWatchBookmarks=true&resourceVersion="+version,
		"", nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(response.Body)
	for {
		event := struct {
			Type   string          `json:"type"`
			Object json.RawMessage `json:"object"`
		}{}
		err := decoder.Decode(&event)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return version, nil
		}
		if err != nil {
			return "", err
		}
		if version, err = c.applyEvent(event.Type, event.Object, version); err != nil {
			return "", err
		}
	}
}

// applyEvent applies one watch event to the cache.
func (c *informer[T]) applyEvent(kind string, text []byte, version string) (string, error) {
	if len(text) > maxEvent || kind == "ERROR" {
		return "", fmt.Errorf("cannot watch %s: %s", c.path, bytes.TrimSpace(text[:min(len(text), 300)]))
	}
	at := struct {
		Metadata struct {
			ResourceVersion string `json:"resourceVersion"`
		} `json:"metadata"`
	}{}
	if err := json.Unmarshal(text, &at); err != nil {
		return "", err
	}
	if kind == "BOOKMARK" {
		return at.Metadata.ResourceVersion, nil
	}
	var item T
	if err := json.Unmarshal(text, &item); err != nil {
		return "", err
	}
	c.mu.Lock()
	if c.items == nil {
		c.items = map[string]T{}
	}
	if kind == "DELETED" {
		delete(c.items, c.key(&item))
	} else {
		c.items[c.key(&item)] = item
	}
	c.mu.Unlock()
	c.changed()
	return at.Metadata.ResourceVersion, nil
}
