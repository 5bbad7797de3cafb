package data

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	listTimeout  = 2 * time.Minute // for the target
	itemsTimeout = 5 * time.Second // for a component, while a request waits
	pageLifetime = time.Minute     // for which further pages come from the list of the first
)

// Page selects a part of the list of backups.
type Page struct {
	api.DataBackupFilter
	After string // ID of the last backup of the previous page
	Limit int    // 0: none
}

// List returns backups at the target.
func (m *Manager) List(ctx context.Context, p Page) (*api.DataBackups, error) {
	all := m.paged.Load()
	isFresh := p.After == "" || all == nil
	if isFresh {
		var err error
		if all, err = m.listWithState(ctx); err != nil {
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
	if isFresh {
		m.paged.Store(all)
		time.AfterFunc(pageLifetime, func() { m.paged.CompareAndSwap(all, nil) })
	}
	return out, nil
}

// listWithState returns all backups, and marks those of deleted items. It omits volumes from that, because one that is
// attached to a VM is no item.
func (m *Manager) listWithState(ctx context.Context) (*api.DataBackups, error) {
	var cloud, claims map[string]bool
	var listing sync.WaitGroup
	listing.Go(func() { cloud = m.presentKeys(ctx, spec.DataVM) })
	listing.Go(func() { claims = m.presentKeys(ctx, spec.DataClaim) })
	all, err := m.list(ctx, nil)
	listing.Wait()
	present := map[string]map[string]bool{spec.DataVM: cloud, spec.DataImage: cloud, spec.DataClaim: claims}
	for i := range all.Items {
		b := &all.Items[i]
		b.Deleted = present[b.Kind] != nil && !present[b.Kind][itemOf(b).key()]
	}
	return all, err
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
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		site := m.config.Site(tx)
		if site == nil {
			return errNotConfigured
		}
		r.site, r.placement = site.Config, store.Placement(tx)
		return nil
	})
	if err != nil {
		return nil, false
	}
	items, err := s.list(r, ctx)
	return items, err == nil
}

// list returns all backups in a repository, by default the site's. The list is never nil.
func (m *Manager) list(ctx context.Context, from *api.DataRepository) (*api.DataBackups, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	response := &worker.Response{}
	select {
	case m.reading <- struct{}{}:
		defer func() { <-m.reading }()
	case <-ctx.Done():
		return &response.Backups, api.Busy.Errorf("cannot list backups: other requests are waiting for the target")
	}
	w, err := m.start(ctx, from, false, false)
	if err == nil {
		defer w.Close()
		response, err = w.Call(worker.Request{List: true})
	}
	if problem := new(api.Problem); err != nil && !errors.As(err, &problem) {
		err = api.Conflict.Wrap(err)
	}
	return &response.Backups, err
}
