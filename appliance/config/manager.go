package config

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Config says what a manager works on.
type Config struct {
	Store   *store.Store
	Host    string       // id of the controller; empty where there is none yet, as on a seed
	Founded *spec.Config // as the controller was installed
	Log     *slog.Logger // nil: silent

	// Restarts lists the units of components that restart on a host between two configurations; nil: none do.
	Restarts func(h *api.Host, before, after *spec.Config) []api.ConfigRestart
}

// Manager derives the configurations of hosts from the site's.
type Manager struct{ config Config }

func New(config Config) *Manager {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Founded == nil {
		config.Founded = &spec.Config{}
	}
	return &Manager{config}
}

// Ensure brings the configuration of every host up to the site's. It changes nothing before the site has one of its
// own.
func (m *Manager) Ensure(ctx context.Context) error {
	var due []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if store.SiteRevisions().Last(tx) == nil {
			return nil
		}
		ids := append(store.Configs().IDs(tx), store.Differences().IDs(tx)...)
		slices.Sort(ids)
		for _, id := range slices.Compact(ids) {
			if changed, err := m.settle(tx, id); changed || err != nil {
				due = append(due, id)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return m.config.Store.Each(ctx, due, func(tx *store.Tx, id string) error {
		_, err := m.settle(tx, id)
		return err
	})
}

// settle derives one host's configuration where that is due, and reports whether it wrote anything.
func (m *Manager) settle(tx *store.Tx, id string) (changed bool, err error) {
	site, have, known := store.SiteRevisions().Last(tx), store.Configs().Get(tx, id), store.Differences().Get(tx, id)
	switch {
	case site == nil:
		return false, nil
	case have == nil && known != nil: // the host has left, maybe while a release ran that knows no differences
		store.Differences().Delete(tx, id)
		return true, nil
	case have == nil:
		return false, nil
	case known != nil && known.Site == site.Revision && known.Derived == digest(have):
		return false, nil
	}
	patch, next, err := m.next(tx, id, have, site.Config)
	if err != nil {
		return false, fmt.Errorf("cannot bring host %s up to the site's configuration: %w", have.Hostname, err)
	}
	put(tx, id, have, next, site.Revision, patch)
	return true, nil
}

// next returns what a host has under a configuration of the site, and what differs there from that one.
func (m *Manager) next(
	tx *store.Tx, id string, have *spec.Config, site *spec.SiteConfig,
) (patch document, next *spec.Config, err error) {
	from, patch := m.difference(tx, id, have)
	patch = rebase(patch, from, site)
	if next, err = derive(site, patch, controls(tx, id)); err != nil {
		return nil, nil, err
	}
	if !same(next, have) {
		err = next.Validate()
	}
	return patch, next, err
}

// controls reports whether a host is a controller of the site.
func controls(tx *store.Tx, id string) bool {
	h := store.Hosts().Get(tx, id)
	return h != nil && h.Personality.RunsControlPlane()
}

// difference returns what a host has differently, and the configuration of the site from which it differs so.
//
// A record that was not derived by a manager was written by an admission, or by a release that knows no configuration
// of the site. All of it stays, unless it is as the site had it: such fields follow the site.
func (m *Manager) difference(tx *store.Tx, id string, have *spec.Config) (*spec.SiteConfig, document) {
	known := store.Differences().Get(tx, id)
	var from *spec.SiteRevision
	if known != nil {
		from = store.SiteRevisions().Get(tx, spec.RevisionID(known.Site))
	} else {
		from = standing(tx, have.Revision)
	}
	if from == nil { // before the first revision, or after one that is no longer kept
		from = m.site(tx)
	}
	site, now := shared(from.Config), variable(have)
	switch {
	case known == nil && from.By == taker: // as it is, whatever it lacks
		return from.Config, differ(site, now)
	case known == nil:
		return from.Config, takeIn(site, now, nil)
	case known.Derived == digest(have):
		return from.Config, parse(known.Patch)
	}
	return from.Config, takeIn(site, now, parse(known.Patch))
}

// standing returns the site's configuration that held at a revision of the store, or the first one; nil when there is
// none.
func standing(tx *store.Tx, revision int64) *spec.SiteRevision {
	ids := store.SiteRevisions().IDs(tx)
	if len(ids) == 0 {
		return nil
	}
	at, found := slices.BinarySearch(ids, spec.RevisionID(revision))
	if revision == 0 { // written in this very transaction
		at = len(ids)
	}
	if !found {
		at--
	}
	return store.SiteRevisions().Get(tx, ids[min(max(at, 0), len(ids)-1)])
}

// put writes a host's configuration, when it is another one, and what differs in it from the site's.
func put(tx *store.Tx, id string, have, next *spec.Config, site int64, patch document) {
	if !same(next, have) {
		store.Configs().PutAs(tx, id, next)
	}
	text, err := json.Marshal(patch)
	if err != nil {
		panic(err) // it was JSON just now
	}
	store.Differences().PutAs(tx, id, &spec.Difference{Schema: 1, Site: site, Patch: text, Derived: digest(next)})
}

// taker is who wrote the first revision of the site's configuration, which was taken from the controller.
const taker = "manager/config"

// site returns the site's configuration. Until an operator writes one, it is the first controller's. It is nil where
// there is no controller.
func (m *Manager) site(tx *store.Tx) *spec.SiteRevision {
	if last := store.SiteRevisions().Last(tx); last != nil {
		return last
	}
	self := store.Hosts().Get(tx, m.config.Host)
	if self == nil {
		return nil
	}
	if self.Later { // every controller must derive the same, or a change that follows a read would be refused
		hosts := store.Hosts().Scan(tx)
		if first := slices.IndexFunc(hosts, (*api.Host).HoldsComponents); first >= 0 {
			self = hosts[first]
		}
	}
	have := store.Configs().Get(tx, self.ID)
	if have == nil {
		return nil
	}
	return &spec.SiteRevision{
		Schema: 1, Revision: have.Revision, Time: tx.Now(), By: taker, Note: "taken from host " + self.Name,
		Config: common(have, m.config.Founded, self.Name),
	}
}

// common returns what the controller's configuration says for all hosts. Processors, huge pages and memory are as the
// site was founded with, for those of the controller may have been changed for its own hardware. So are disks that
// are named for no host: one that was added since is the controller's, and may hold something elsewhere.
func common(now, founded *spec.Config, controller string) *spec.SiteConfig {
	out := now.Site()
	out.Resources = founded.Resources
	if out.Ceph == nil {
		return out
	}
	ceph := *out.Ceph
	ceph.Disks = slices.Clone(ceph.Disks)
	for i, d := range ceph.Disks {
		if d.Host == "" && (founded.Ceph == nil || !slices.Contains(founded.Ceph.Disks, d)) {
			ceph.Disks[i].Host = controller
		}
	}
	out.Ceph = &ceph
	return out
}

// Components returns the configuration with which the components of the site run: that of the controller, which is the
// site's and what differs there.
func (m *Manager) Components(tx *store.Tx) *spec.Config {
	if m.config.Host != "" {
		if have := store.Configs().Get(tx, m.config.Host); have != nil {
			return have
		}
	}
	return m.config.Founded
}

// BackupTarget returns where the site's configuration has backups go; nil: nowhere.
func (m *Manager) BackupTarget(tx *store.Tx) *spec.BackupTarget {
	if last := store.SiteRevisions().Last(tx); last != nil {
		return last.Config.Backup
	}
	return nil
}

// Admit returns the first configuration of a host: the site's of today. The admission completes and stores it.
func (m *Manager) Admit(tx *store.Tx, host string) *spec.Config {
	if store.Differences().Get(tx, host) != nil {
		store.Differences().Delete(tx, host) // from its time before
	}
	site := m.site(tx)
	if site == nil {
		return m.config.Founded.Site().Host()
	}
	return site.Config.Host()
}
