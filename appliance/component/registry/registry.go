package registry

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"roost/appliance/api"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
)

// Config configures a [Registry]. Store, Dir and Host are required.
type Config struct {
	Store *store.Store
	Dir   string // holds the blobs; it is created when the first one arrives
	Host  string // ID of this controller, whose configuration applies
	// Self is this controller's URL in the site record, and Peers the transport to the others; nil: there are none.
	Self  string
	Peers http.RoundTripper
	// InUse returns the image references of all pods; nil: there are none.
	InUse func(context.Context) ([]string, error)
	// Packages returns the packages that applications need. It must not call the registry. If it is nil or fails, no
	// package expires.
	Packages func(context.Context) ([]images.Digest, error)
	Egress   *egress.Policy
	// Dial connects to upstream registries and proxies, and Space measures the disk; both are nil on a real host.
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
	Space func() (size, free int64, err error)
	Now   func() time.Time
	Log   *slog.Logger
}

// Registry is the part of the site's registry on one controller. It serves requests only while [Registry.Run] runs.
type Registry struct {
	config         Config
	files          *files
	tasks          chan func(context.Context)
	stopped        chan struct{}
	resolves       singleflight.Group
	completions    singleflight.Group
	resolveTimeout time.Duration

	writing sync.Mutex // serializes changes of records with the removal of files

	mu         sync.Mutex // guards the fields below
	uploads    *depot.Registry
	pods       *pods // the last list
	full       error
	refused    shortage
	incomplete error
	retried    time.Time // the last attempt at pending downloads
}

// New returns a registry. It does not touch the disk.
func New(config Config) *Registry {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	r := &Registry{config: config, tasks: make(chan func(context.Context)), stopped: make(chan struct{})}
	r.files = newFiles(config, r.start)
	r.resolveTimeout = resolveTimeout
	return r
}

// Run reconciles, and runs the downloads, until ctx ends.
func (r *Registry) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	defer close(r.stopped)
	group.Go(func() {
		kinds := []string{recordKind, "site", "config"}
		r.config.Store.Follow(ctx, kinds, 200*time.Millisecond, time.Minute, func(ctx context.Context) {
			if err := r.ensure(ctx); err != nil && ctx.Err() == nil {
				r.config.Log.Warn("cannot reconcile the registry; retrying", "error", err)
			}
		})
	})
	for {
		select {
		case task := <-r.tasks:
			group.Go(func() { task(ctx) })
		case <-ctx.Done():
			return nil
		}
	}
}

// start runs a task that outlives its request. After Run has ended, the task's context is canceled from the start.
func (r *Registry) start(task func(context.Context)) {
	select {
	case r.tasks <- task:
	case <-r.stopped:
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		task(ctx)
	}
}

// ensure enforces the quota, removes the files of deleted images, and fetches missing ones.
func (r *Registry) ensure(ctx context.Context) error {
	s, err := r.tidy(ctx)
	if err != nil {
		return err
	}
	err = r.replicate(ctx, s)
	r.mu.Lock()
	r.incomplete = err
	r.mu.Unlock()
	if r.config.Store.IsLeader() {
		r.retryDownloads(s)
	}
	return err
}

func (r *Registry) tidy(ctx context.Context) (*state, error) {
	r.writing.Lock()
	defer r.writing.Unlock()
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	var full error
	if len(s.images) > 0 && r.config.Store.IsLeader() {
		if err := r.expirePackages(ctx, s); err != nil {
			return nil, err
		}
		full, err = r.shrink(ctx, s)
		if err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	r.full = full
	if r.refused.quota != s.quota(0) {
		r.refused = shortage{}
	}
	r.mu.Unlock()
	return s, r.files.sweep(s.images)
}

// Full returns why the registry is nearly full, or nil. Only the active controller reports it.
func (r *Registry) Full() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.config.Now().Sub(r.refused.at).Abs() < time.Hour {
		return r.refused.err
	}
	return r.full
}

// Incomplete returns why this controller is missing images of the site, or nil.
func (r *Registry) Incomplete() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.incomplete
}

// state is a snapshot of the store.
type state struct {
	images   []*image         // shared with the store's cache
	settings *spec.Kubernetes // nil: the site runs no Kubernetes
	peers    []string         // URLs of the other controllers
}

func (r *Registry) state(ctx context.Context) (*state, error) {
	s := &state{}
	return s, r.config.Store.View(ctx, func(tx *store.Tx) error {
		s.images = records().Scan(tx)
		if c := store.Configs().Get(tx, r.config.Host); c != nil {
			s.settings = c.Kubernetes
		}
		if site := store.Sites().Get(tx, "site"); site != nil && r.config.Peers != nil {
			s.peers = without(slices.Clone(site.Controllers), r.config.Self)
		}
		return nil
	})
}

// repository returns copies of the records of one repository.
func (s *state) repository(name string) repository {
	own := repository{}
	for _, i := range s.images {
		if i.Repository == name {
			own[i.id()] = i.clone()
		}
	}
	return own
}

// change is an edit of one repository.
type change struct {
	name      Name
	apply     func(repository) error
	manifests map[string][]byte // files to write, by key; apply may add to it
	audit     func(*store.Tx)   // may be nil
}

// update applies a change, and evicts images if it needs space. It returns the repository's new records.
func (r *Registry) update(ctx context.Context, c change) (repository, error) {
	r.writing.Lock()
	defer r.writing.Unlock()
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	before := s.repository(c.name.Repository)
	after := s.repository(c.name.Repository)
	if err := c.apply(after); err != nil {
		return nil, err
	}
	after.dropFormerTags()
	changed := maps.Clone(after)
	maps.DeleteFunc(changed, func(id string, i *image) bool { return reflect.DeepEqual(before[id], i) })
	was := measure(s.images)
	s.images = slices.AppendSeq(
		slices.DeleteFunc(s.images, func(i *image) bool { return i.Repository == c.name.Repository }),
		maps.Values(after))
	if now := measure(s.images); now.bytes > was.bytes || now.entries > was.entries {
		if err := r.makeRoom(ctx, s, c.name, changed); err != nil {
			return nil, err
		}
	}
	for key, data := range c.manifests {
		if err := r.files.write(key, data); err != nil {
			return nil, err
		}
	}
	if len(changed) == 0 && len(after) == len(before) && c.audit == nil {
		return after, nil
	}
	_, err = r.config.Store.Update(ctx, func(tx *store.Tx) error {
		for id := range before {
			if after[id] == nil {
				records().Delete(tx, id)
			}
		}
		for id, i := range changed {
			records().PutAs(tx, id, i)
		}
		if c.audit != nil {
			c.audit(tx)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return after, r.files.sweep(s.images)
}

// List returns all images.
func (r *Registry) List(ctx context.Context) (*api.RegistryImages, error) {
	s, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.RegistryImages{
		Items: []api.RegistryImage{}, Enabled: s.settings.UsesSiteRegistry(), Used: measure(s.images).bytes,
		Packages: true,
	}
	out.Limit, err = r.limit(s)
	if err != nil || len(s.images) == 0 {
		return out, err
	}
	own, err := r.files.list()
	if err != nil {
		return nil, err
	}
	controllers := append(r.inventories(ctx, s.peers), own)
	inUse := r.listPods(ctx, s, listAge)
	needed, _ := r.neededPackages(ctx, s) // Delete reports the error
	isNeeded := partsOf(needed)
	out.Required = inUse.required(s.images).bytes
	if inUse.err != nil {
		out.Error = inUse.err.Error()
	}
	for _, i := range s.images {
		item := api.RegistryImage{
			ID: i.id(), Repository: i.Repository, Tags: i.Tags, Digest: i.Digest, Size: measure([]*image{i}).bytes,
			Source: i.Source, Packaged: i.Packaged, InUse: inUse.use(i) || isNeeded(i), LastUsed: i.LastUsed,
		}
		for _, files := range controllers {
			if i.isIn(files) {
				item.Copies++
			}
		}
		out.Items = append(out.Items, item)
	}
	slices.SortFunc(out.Items, func(a, b api.RegistryImage) int {
		return cmp.Or(cmp.Compare(a.Repository, b.Repository), cmp.Compare(a.Name(), b.Name()), cmp.Compare(a.ID, b.ID))
	})
	return out, nil
}

// Delete deletes an image with all its tags, or a package with its images, unless they are in use.
func (r *Registry) Delete(ctx context.Context, by store.Actor, id string) error {
	s, err := r.state(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(s.images, func(i *image) bool { return i.id() == id })
	if at < 0 {
		return api.NotFound.Errorf("cannot find image %.80q in the site's registry; run roost registry list", id)
	}
	i := s.images[at]
	if i.isPackage() {
		return r.deletePackage(ctx, by, i)
	}
	if p := s.packageWith(i); p != nil {
		return &api.Problem{
			Kind: api.Conflict, Detail: fmt.Sprintf("cannot delete %s: it is a part of a package", i.name()),
			Hint: "delete that with roost registry delete " + p.name().String(),
		}
	}
	switch inUse := r.listPods(ctx, s, 0); {
	case inUse.err != nil:
		return &api.Problem{
			Kind: api.Busy, Detail: fmt.Sprintf("cannot determine whether pods use %s: %v", i.name(), inUse.err),
			Hint: "retry when roost site status shows that Kubernetes is ready",
		}
	case inUse.use(i):
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: fmt.Sprintf("cannot delete %s@%s: pods use it, under any of its names", i.Repository, i.Digest),
			Hint:   "find that digest in kubectl describe pods --all-namespaces, and update or delete those workloads",
		}
	}
	_, err = r.update(ctx, change{
		name: i.name(), apply: func(own repository) error { delete(own, id); return nil },
		audit: func(tx *store.Tx) { tx.Audit(by, "delete image", "registry/"+i.name().String(), string(i.Digest)) },
	})
	if err == nil {
		r.setRefused(shortage{})
	}
	return err
}
