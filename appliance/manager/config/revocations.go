package config

import (
	"context"
	"maps"
	"slices"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// Access has the settings that a restore must not undo, in a form that can be kept outside the site's store.
type Access struct {
	Site  *AccessSettings           `json:"site,omitempty"`  // nil if the site has no configuration
	Hosts map[string]AccessSettings `json:"hosts,omitempty"` // by host ID
}

// AccessSettings are those of the site or of one host.
type AccessSettings struct {
	AuthorizedKeys []string       `json:"authorizedKeys,omitempty"`
	Firewall       *spec.Firewall `json:"firewall,omitempty"`
	DiskEncryption string         `json:"diskEncryption,omitempty"`
}

func accessOf(s *spec.Shared) AccessSettings {
	return AccessSettings{AuthorizedKeys: s.AuthorizedKeys, Firewall: s.Firewall, DiskEncryption: s.DiskEncryption}
}

// applyTo changes the older settings of a backup, and reports whether they differed. See also [unrevoked].
func (a AccessSettings) applyTo(backup *spec.Shared) (changed bool) {
	changed = hasRevoked(backup.AuthorizedKeys, a.AuthorizedKeys) || !backup.Firewall.Equal(a.Firewall) ||
		backup.DiskEncryption != a.DiskEncryption
	backup.AuthorizedKeys = unrevoked(backup.AuthorizedKeys, a.AuthorizedKeys)
	backup.Firewall, backup.DiskEncryption = a.Firewall, a.DiskEncryption
	return changed
}

// ReadAccess returns the settings of the site's configuration, and of each host's.
func (m *Manager) ReadAccess(tx *store.Tx) Access {
	out := Access{Hosts: map[string]AccessSettings{}}
	if site := m.site(tx); site != nil {
		out.Site = new(accessOf(&site.Config.Shared))
	}
	for _, id := range store.Configs().IDs(tx) {
		out.Hosts[id] = accessOf(&store.Configs().Peek(tx, id).Shared)
	}
	return out
}

// KeepAccess applies settings to a restored store, which is the manager's. They are newer than its backup.
func (m *Manager) KeepAccess(ctx context.Context, by store.Actor, access Access) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		last := store.SiteRevisions().Last(tx)
		if last == nil || access.Site == nil {
			return nil
		}
		if next := *last.Config; access.Site.applyTo(&next.Shared) {
			putSite(tx, &spec.SiteRevision{
				Schema: 1, Revision: tx.Revision() + 1, Time: tx.Now(), By: by.Name, Config: &next,
				Note: "with the SSH keys, firewall and disk encryption from after the backup",
			})
		}
		return nil
	})
	if err != nil {
		return err
	}
	m.deriveAll(ctx)
	err = m.config.Store.Each(ctx, slices.Sorted(maps.Keys(access.Hosts)), func(tx *store.Tx, id string) error {
		if have := store.Configs().Get(tx, id); have != nil && access.Hosts[id].applyTo(&have.Shared) {
			putHost(tx, id, have)
		}
		return nil
	})
	m.deriveAll(ctx)
	return err
}
