package config

import (
	"context"
	"maps"
	"slices"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// LoginKeys are the authorized SSH keys of a site, in a form that can be kept outside its store.
type LoginKeys struct {
	Site  []string            `json:"site,omitempty"`
	Hosts map[string][]string `json:"hosts,omitempty"` // by host ID
}

// ReadLoginKeys returns the keys of the site's configuration, and of each host's.
func (m *Manager) ReadLoginKeys(tx *store.Tx) LoginKeys {
	out := LoginKeys{Hosts: map[string][]string{}}
	if site := m.site(tx); site != nil {
		out.Site = site.Config.AuthorizedKeys
	}
	for _, id := range store.Configs().IDs(tx) {
		out.Hosts[id] = store.Configs().Peek(tx, id).AuthorizedKeys
	}
	return out
}

// KeepLoginKeys applies [unrevoked] to a restored store, which is the manager's. The keys are newer than its backup.
func (m *Manager) KeepLoginKeys(ctx context.Context, by store.Actor, keys LoginKeys) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		last := store.SiteRevisions().Last(tx)
		if last == nil || !hasRevoked(last.Config.AuthorizedKeys, keys.Site) {
			return nil
		}
		next := *last.Config
		next.AuthorizedKeys = keys.Site
		store.SiteRevisions().Put(tx, &spec.SiteRevision{
			Schema: 1, Revision: tx.Revision() + 1, Time: tx.Now(), By: by.Name, Config: &next,
			Note: "without the SSH keys that were removed after the backup",
		})
		return nil
	})
	if err != nil {
		return err
	}
	m.deriveAll(ctx)
	err = m.config.Store.Each(ctx, slices.Sorted(maps.Keys(keys.Hosts)), func(tx *store.Tx, id string) error {
		if have := store.Configs().Get(tx, id); have != nil && hasRevoked(have.AuthorizedKeys, keys.Hosts[id]) {
			have.AuthorizedKeys = keys.Hosts[id]
			store.Configs().PutAs(tx, id, have)
		}
		return nil
	})
	m.deriveAll(ctx)
	return err
}
