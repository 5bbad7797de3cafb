package config

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// The history of a host holds its overrides, not the derived configuration. A restore therefore does not bring back
// former values of the site, such as a revoked SSH key, and changes of the site do not fill the history.
const (
	keptHostRevisions = 20
	maxHostHistory    = 256 << 10 // bytes of settings; they share one record
)

// HostHistory returns the retained revisions of a host's configuration, the newest first.
func (m *Manager) HostHistory(ctx context.Context, host string) (*api.List[spec.HostRevision], error) {
	out := &api.List[spec.HostRevision]{}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, have, err := find(tx, host)
		if err != nil {
			return err
		}
		for _, r := range slices.Backward(m.hostRevisions(tx, h, have)) {
			out.Items = append(out.Items, r.HostRevision)
		}
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}

// ShowRevision returns a revision of a host's configuration, without passwords. It has the site's values of that time,
// or the current ones if those are no longer retained.
func (m *Manager) ShowRevision(ctx context.Context, host string, revision int64) (out *spec.Config, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, have, err := find(tx, host)
		if err != nil {
			return err
		}
		r, err := m.hostRevision(tx, h, have, revision)
		if err != nil {
			return err
		}
		stored, err := derive(baseOf(tx, r), parse(r.Patch), h.Personality.RunsControlPlane())
		if err != nil {
			return err
		}
		out = shownHost(inFormOf(stored, have))
		return nil
	})
	if err != nil {
		return nil, err
	}
	out.Revision = revision
	return out, nil
}

// PlanRestoreHost returns the effects of [Manager.RestoreHost], or the error that it would return with force.
func (m *Manager) PlanRestoreHost(ctx context.Context, host string, revision int64) (*api.ConfigPlan, error) {
	return m.planChange(ctx, host, m.restoring(revision))
}

// RestoreHost gives a host the settings and overrides of an earlier revision. force skips the quorum check.
func (m *Manager) RestoreHost(
	ctx context.Context, by store.Actor, host string, revision int64, force bool, checks ...Precondition,
) (*spec.Config, error) {
	want := m.restoring(revision)
	if !force {
		want = keepingQuorum(want)
	}
	return m.change(ctx, by, host, fmt.Sprintf("restores revision %d", revision), want, checks...)
}

func (m *Manager) restoring(revision int64) hostSource {
	return func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		r, err := m.hostRevision(tx, h, have, revision)
		if err != nil {
			return nil, err
		}
		out, err := restored(tx, h, have, r)
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		site := store.SiteRevisions().Last(tx)
		if site == nil || !slices.Equal(out.AuthorizedKeys, site.Config.AuthorizedKeys) { // the host's own keys
			out.AuthorizedKeys = unrevoked(out.AuthorizedKeys, have.AuthorizedKeys)
		}
		return out, nil
	}
}

// restored returns the configuration that the settings of a revision yield under the current site configuration.
func restored(tx *store.Tx, h *api.Host, have *spec.Config, r store.HostRevision) (*spec.Config, error) {
	site := &spec.SiteConfig{Addresses: have.SiteAddresses}
	from := baseOf(tx, r)
	patch := parse(r.Patch)
	if last := store.SiteRevisions().Last(tx); last != nil {
		site = last.Config
		if r.Site == 0 { // the patch is the entire configuration
			from = revisionAt(tx, r.Revision).Config
			patch = diff(sharedSettings(from), patch)
		}
		patch = rebase(patch, from, site)
	}
	out, err := derive(site, patch, h.Personality.RunsControlPlane())
	if err != nil {
		return nil, err
	}
	subnets := cmp.Or(out.Network, &spec.Network{}).Subnets
	maps.DeleteFunc(subnets, func(_ string, s spec.Subnet) bool { return !out.Network.HasLink(s.Link) })
	maps.DeleteFunc(out.SubnetAddresses, func(name, _ string) bool { return subnets[name].Link == "" })
	out.Hostname = have.Hostname
	return out, nil
}

// baseOf returns the site configuration that a revision patches, or the current one if that is no longer retained.
func baseOf(tx *store.Tx, r store.HostRevision) *spec.SiteConfig {
	site := store.SiteRevisions().Last(tx)
	if r.Site == 0 || site == nil {
		return &spec.SiteConfig{}
	}
	return cmp.Or(store.SiteRevisions().Get(tx, spec.RevisionID(r.Site)), site).Config
}

func (m *Manager) hostRevision(
	tx *store.Tx, h *api.Host, have *spec.Config, revision int64,
) (store.HostRevision, error) {
	for _, r := range m.hostRevisions(tx, h, have) {
		if r.Revision == revision {
			return r, nil
		}
	}
	return store.HostRevision{}, api.NotFound.Errorf(
		"cannot find revision %d of host %s; roost host config history %[2]s lists the retained ones", revision, h.Name)
}

// hostRevisions returns the history of a host, the oldest first. It ends with the current settings, even if they come
// from the approval or from a writer that records no history.
func (m *Manager) hostRevisions(tx *store.Tx, h *api.Host, have *spec.Config) []store.HostRevision {
	list := cmp.Or(store.HostHistories().Get(tx, h.ID), &store.HostHistory{}).Revisions
	note := "before the first change"
	if len(list) > 0 {
		last := list[len(list)-1]
		if c, err := restored(tx, h, have, last); last.Revision == have.Revision || err == nil && same(c, have) {
			return list
		}
		note = "changed by the site"
	}
	return append(list, snapshot(tx, have, spec.HostRevision{Revision: have.Revision, By: initialAuthor, Note: note}))
}

// snapshot returns a revision with the settings of c.
func snapshot(tx *store.Tx, c *spec.Config, r spec.HostRevision) store.HostRevision {
	out := store.HostRevision{HostRevision: r}
	patch := hostSettings(c)
	if site := store.SiteRevisions().Last(tx); site != nil {
		out.Site = site.Revision
		patch = diff(sharedSettings(site.Config), patch)
	}
	out.Patch, _ = json.Marshal(patch) // it was decoded from JSON
	return out
}

// recordChange appends a change to the history of a host, and drops the oldest revisions beyond its limits.
func (m *Manager) recordChange(tx *store.Tx, h *api.Host, have, next *spec.Config, r spec.HostRevision) {
	r.Revision = tx.Revision() + 1
	r.Time = tx.Now()
	list := append(m.hostRevisions(tx, h, have), snapshot(tx, next, r))
	first := len(list)
	size := 0
	for ; first > 0 && len(list)-first < keptHostRevisions; first-- {
		size += len(list[first-1].Patch)
		if size > maxHostHistory {
			break
		}
	}
	store.HostHistories().PutAs(tx, h.ID, &store.HostHistory{Schema: 1, Revisions: list[first:]})
}

// pruneHistories deletes the histories of removed hosts.
func (m *Manager) pruneHistories(ctx context.Context) error {
	var removed []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		removed = slices.DeleteFunc(store.HostHistories().IDs(tx), func(id string) bool {
			return store.Configs().Peek(tx, id) != nil
		})
		return nil
	})
	if err != nil {
		return err
	}
	return m.config.Store.Each(ctx, removed, func(tx *store.Tx, id string) error {
		store.HostHistories().Delete(tx, id)
		return nil
	})
}

// summarize names the fields that differ between two configurations. It has no values, which may be secret.
func summarize[T spec.Config | spec.SiteConfig](have, next *T) string {
	const limit = 20 // fields of each kind
	fields := map[string][]string{}
	for _, c := range changes(toDocument(have), toDocument(next)) {
		verb := "changed"
		if c.After == nil {
			verb = "removed"
		}
		fields[verb] = append(fields[verb], c.Field)
	}
	var parts []string
	for _, verb := range slices.Sorted(maps.Keys(fields)) {
		names := fields[verb]
		if len(names) > limit {
			names = append(names[:limit], fmt.Sprintf("and %d more", len(names)-limit))
		}
		parts = append(parts, verb+" "+strings.Join(names, " "))
	}
	return strings.Join(parts, ", ")
}

// auditDetail joins the parts of an entry's detail that are not empty.
func auditDetail(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), ", ")
}
