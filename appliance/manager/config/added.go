package config

import (
	"context"
	"slices"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// A controller of release 0.4 drops the added settings ([spec.AddedSettings]) from each configuration that it writes.
// The manager therefore copies them to records which that release does not touch, and returns them when it is active
// again. All other changes of that release remain.

// addedCopy is the added settings of a configuration, as this release has last written or seen it.
type addedCopy struct {
	Schema   int                `json:"schema"` // version of this format, 1
	Settings spec.AddedSettings `json:"settings,omitempty"`
}

// addedCopies holds the copies by host ID, and that of the site as [siteID].
func addedCopies() store.Table[addedCopy] { return store.TableOf[addedCopy]("addedsettings") }

const siteID = "site" // frozen: stored

// putSite writes the current revision of the site configuration.
func putSite(tx *store.Tx, r *spec.SiteRevision) {
	store.SiteRevisions().Put(tx, r)
	recordAdded(tx, siteID, r.Config.Added())
}

// putHost writes the configuration of a host.
func putHost(tx *store.Tx, id string, c *spec.Config) {
	store.Configs().PutAs(tx, id, c)
	recordAdded(tx, id, c.Added())
}

// recordAdded updates a copy. A site that has never used an added setting has none.
func recordAdded(tx *store.Tx, id string, added spec.AddedSettings) {
	have := addedCopies().Peek(tx, id)
	if have != nil && have.Settings == added || have == nil && added == "" && addedCopies().Peek(tx, siteID) == nil {
		return
	}
	addedCopies().PutAs(tx, id, &addedCopy{Schema: 1, Settings: added})
}

// ensureAdded returns the settings that release 0.4 has dropped, and updates the copies.
func (m *Manager) ensureAdded(ctx context.Context) error {
	var ids []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		store.Configs().Scan(tx) // fills the cache
		addedCopies().Scan(tx)
		all := slices.Concat(store.Configs().IDs(tx), addedCopies().IDs(tx))
		slices.Sort(all)
		all = slices.DeleteFunc(slices.Compact(all), func(id string) bool { return id == siteID })
		for _, id := range append([]string{siteID}, all...) { // hosts inherit from the site
			m.recoverAdded(tx, id)
			if tx.Changed() {
				ids = append(ids, id)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return m.config.Store.Each(ctx, ids, func(tx *store.Tx, id string) error {
		m.recoverAdded(tx, id)
		return nil
	})
}

func (m *Manager) recoverAdded(tx *store.Tx, id string) {
	if id == siteID {
		recoverSite(tx)
	} else {
		recoverHost(tx, id)
	}
}

// recoverSite amends the current revision, so that no host takes the returned settings for overrides.
func recoverSite(tx *store.Tx) {
	last := store.SiteRevisions().Last(tx)
	if last == nil {
		return
	}
	amended := *last
	if saved := addedCopies().Peek(tx, siteID); saved != nil {
		amended.Config = recovered(tx, "configure site", "site/config", last.Config, saved.Settings)
	}
	if amended.Config != last.Config {
		store.SiteRevisions().Put(tx, &amended)
	}
	recordAdded(tx, siteID, amended.Config.Added())
}

func recoverHost(tx *store.Tx, id string) {
	have := store.Configs().Peek(tx, id)
	if have == nil {
		addedCopies().Delete(tx, id)
		return
	}
	next := recovered(tx, "configure host", "host/"+id, have, savedForHost(tx, id, have))
	if next != have {
		store.Configs().PutAs(tx, id, next)
	}
	recordAdded(tx, id, next.Added())
}

// savedForHost returns the added settings that a host should have. One that release 0.4 has approved inherits them.
func savedForHost(tx *store.Tx, id string, have *spec.Config) spec.AddedSettings {
	if saved := addedCopies().Peek(tx, id); saved != nil {
		return saved.Settings
	}
	if addedCopies().Peek(tx, siteID) == nil {
		return ""
	}
	if from := derivedFrom(tx, store.Differences().Get(tx, id), have); from != nil {
		return from.Config.Host().Added()
	}
	return ""
}

// configuration is a [spec.Config] or a [spec.SiteConfig].
type configuration[T any] interface {
	Added() spec.AddedSettings
	WithAdded(spec.AddedSettings) (T, error)
	Validate() error
}

// recovered returns a configuration with the saved settings, and audits that. It returns have if that misses none, or
// if the result would be invalid.
func recovered[T configuration[T]](tx *store.Tx, action, entity string, have T, saved spec.AddedSettings) T {
	if saved == "" || saved == have.Added() {
		return have
	}
	next, err := have.WithAdded(saved)
	if err == nil && next.Added() == have.Added() { // their sections were removed
		return have
	}
	if err == nil {
		err = next.Validate()
	}
	by := store.Actor{Name: initialAuthor}
	if err != nil {
		tx.Audit(by, action, entity, "drops the settings that contradict a change by release 0.4: "+err.Error())
		return have
	}
	tx.Audit(by, action, entity, "returns the settings that release 0.4 has dropped")
	return next
}
