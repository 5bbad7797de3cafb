package data

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	listTimeout  = 2 * time.Minute // timeout for the target
	itemsTimeout = 5 * time.Second // timeout for a component, while a request waits
	pageLifetime = time.Minute     // time for which further pages come from the list of the first
)

// timeoutOf returns the timeout of a request. One for an earlier time lists every version of a bucket's index.
func timeoutOf(asOf time.Time) time.Duration {
	if asOf.IsZero() {
		return listTimeout
	}
	return 15 * listTimeout
}

// Page selects a part of the list of backups.
type Page struct {
	api.DataBackupFilter
	After string // ID of the last backup of the previous page
	Limit int    // 0: none
}

// List returns backups at the target.
func (m *Manager) List(ctx context.Context, p Page) (*api.DataBackups, error) {
	all := m.paged.Load()
	isFresh := p.After == "" || all == nil || !p.AsOf.IsZero()
	if isFresh {
		var err error
		all, err = m.listWithState(ctx, p.AsOf)
		if err != nil {
			return nil, err
		}
	}
	out := all.Select(p.DataBackupFilter)
	if p.After != "" {
		i := slices.IndexFunc(out.Items, func(b api.DataBackup) bool { return b.ID == p.After })
		if i < 0 {
			return nil, api.Conflict.Errorf("cannot list backups: %.80q is no longer in the list; start again", p.After)
		}
		out.Items = out.Items[i+1:]
	}
	if p.Limit == 0 || len(out.Items) <= p.Limit {
		return out, nil
	}
	out.Items = out.Items[:p.Limit]
	out.Next = out.Items[p.Limit-1].ID
	if isFresh && p.AsOf.IsZero() {
		m.paged.Store(all)
		time.AfterFunc(pageLifetime, func() { m.paged.CompareAndSwap(all, nil) })
	}
	return out, nil
}

// listWithState returns all backups, and marks those of deleted items.
func (m *Manager) listWithState(ctx context.Context, asOf time.Time) (*api.DataBackups, error) {
	var cloud, claims, omitted map[string]bool
	var listing sync.WaitGroup
	listing.Go(func() { cloud = m.presentKeys(ctx, spec.DataVM) })
	listing.Go(func() { claims = m.presentKeys(ctx, spec.DataClaim) })
	all, err := m.read(ctx, origin{asOf: asOf}, func(r *run) { omitted = r.omittedKeys(ctx) })
	listing.Wait()
	volumes := m.deletedVolumes(ctx, all, cloud)
	present := map[string]map[string]bool{spec.DataVM: cloud, spec.DataImage: cloud, spec.DataClaim: claims}
	for i := range all.Items {
		b := &all.Items[i]
		key := itemOf(b).key()
		b.Deleted = present[b.Kind] != nil && !present[b.Kind][key] || omitted[key] || volumes[key]
	}
	return all, err
}

// omittedKeys returns the keys of the items that are nothing but their data, and that the last run has not found. A
// request must not list those itself: a second client of the S3 gateway would replace the key of a running job.
func (r *run) omittedKeys(ctx context.Context) map[string]bool {
	candidates := slices.DeleteFunc(r.newest(), func(b *api.DataBackup) bool {
		s, known := sourceOf(b.Kind)
		return !known || !s.listsData || b.Kind == spec.DataState // a directory on a new disk takes its backups over
	})
	if len(candidates) == 0 || r.loadSite(ctx) != nil {
		return nil
	}
	last := r.lastListing()
	keys := map[string]bool{}
	for _, b := range candidates {
		keys[itemOf(b).key()] = last.omits(b) && !r.excludes(itemOf(b))
	}
	return keys
}

// deletedVolumes returns the keys of the volumes that OpenStack no longer has, given the keys of its items. It asks for
// each of the others, because a volume that is attached to a VM is no item.
func (m *Manager) deletedVolumes(ctx context.Context, all *api.DataBackups, present map[string]bool) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, itemsTimeout)
	defer cancel()
	deleted := map[string]bool{}
	for _, b := range all.Items {
		key := itemOf(&b).key()
		if _, asked := deleted[key]; asked || b.Kind != spec.DataVolume || present == nil || present[key] {
			continue
		}
		exists, err := m.config.Cloud.Describe(ctx, &vm.Source{Kind: vm.KindVolume, ID: b.Item})
		deleted[key] = !exists && err == nil
	}
	return deleted
}

// presentKeys returns the keys of the items of a kind's component, or nil if that does not respond.
func (m *Manager) presentKeys(ctx context.Context, kind string) map[string]bool {
	items, ok := m.presentItems(ctx, kind)
	if !ok {
		return nil
	}
	keys := map[string]bool{}
	for _, i := range items {
		keys[i.key()] = true
	}
	return keys
}

// presentItems returns the items of a kind's component for a request. It reports false if they are unknown, because
// the component does not respond, or only a job can list them.
func (m *Manager) presentItems(ctx context.Context, kind string) ([]*item, bool) {
	s, _ := sourceOf(kind)
	if !s.listsWithoutWorker {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, itemsTimeout)
	defer cancel()
	r := &run{Manager: m}
	if r.loadSite(ctx) != nil {
		return nil, false
	}
	items, err := s.list(r, ctx)
	return items, err == nil
}

// loadSite gives the run of a request the site's configuration and placement.
func (r *run) loadSite(ctx context.Context) error {
	return r.config.Store.View(ctx, func(tx *store.Tx) error {
		site := r.config.Site(tx)
		if site == nil {
			return errNotConfigured
		}
		r.site = site.Config
		r.placement = store.Placement(tx)
		return nil
	})
}

// list returns all backups in a repository. The list is never nil.
func (m *Manager) list(ctx context.Context, from origin) (*api.DataBackups, error) {
	return m.read(ctx, from, func(*run) {})
}

// read is [Manager.list] with a function that can read the files of the backups.
func (m *Manager) read(ctx context.Context, from origin, inspect func(*run)) (*api.DataBackups, error) {
	ctx, cancel := context.WithTimeout(ctx, timeoutOf(from.asOf))
	defer cancel()
	response := &worker.Response{}
	select {
	case m.reading <- struct{}{}:
		defer func() { <-m.reading }()
	case <-ctx.Done():
		return &response.Backups, api.Busy.Errorf("cannot list backups: other requests are waiting for the target")
	}
	w, err := m.start(ctx, from, false)
	if err == nil {
		defer w.Close()
		response, err = w.Call(worker.Request{List: true})
	}
	if err == nil {
		inspect(&run{Manager: m, worker: w, backups: response.Backups})
	}
	if problem := new(api.Problem); err != nil && !errors.As(err, &problem) {
		err = api.Conflict.Wrap(err)
	}
	return &response.Backups, err
}
