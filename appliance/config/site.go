package config

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// keptRevisions of the site's configuration are enough to go back, and few enough to be read at once.
const keptRevisions = 50

const deriveTimeout = time.Minute

var errNoSite = api.NotFound.Errorf("cannot find configuration of the site: it has no controller yet")

// ShowSite returns the site's configuration, or an earlier revision of it, without passwords. Revision 0 is the one
// that holds.
func (m *Manager) ShowSite(ctx context.Context, revision int64) (*spec.SiteConfig, error) {
	var out *spec.SiteConfig
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		found, err := m.revision(tx, revision)
		if err == nil {
			out = found.Config.Public()
			out.Revision = found.Revision
		}
		return err
	})
	return out, err
}

// History returns the revisions of the site's configuration that are kept, the newest first.
func (m *Manager) History(ctx context.Context) (*api.List[spec.SiteRevision], error) {
	out := &api.List[spec.SiteRevision]{Items: []spec.SiteRevision{}}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		list := store.SiteRevisions().List(tx)
		if site := m.site(tx); len(list) == 0 && site != nil {
			list = append(list, site)
		}
		for _, r := range slices.Backward(list) {
			r := *r
			r.Config = nil
			out.Items = append(out.Items, r)
		}
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}

// PlanSite tells what another configuration of the site would change, and refuses one that [Manager.ChangeSite] would
// refuse.
func (m *Manager) PlanSite(ctx context.Context, want *spec.SiteConfig) (*api.ConfigPlan, error) {
	return m.plan(ctx, given(want))
}

// PlanReturn tells what a return to an earlier revision of the site's configuration would change.
func (m *Manager) PlanReturn(ctx context.Context, revision int64) (*api.ConfigPlan, error) {
	return m.plan(ctx, m.earlier(revision))
}

// ChangeSite wants another configuration of the site. As with that of a host, one that was made from an older
// revision than the one that stands is refused, unless it names none or changes nothing.
func (m *Manager) ChangeSite(ctx context.Context, by store.Actor, want *spec.SiteConfig) (*spec.SiteConfig, error) {
	return m.changeSite(ctx, by, "", given(want))
}

// Return makes an earlier revision of the site's configuration the newest one.
func (m *Manager) Return(ctx context.Context, by store.Actor, revision int64) (*spec.SiteConfig, error) {
	return m.changeSite(ctx, by, fmt.Sprintf("returns to revision %d", revision), m.earlier(revision))
}

// source returns the wanted configuration of the site, with passwords.
type source func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error)

func given(want *spec.SiteConfig) source {
	return func(_ *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		kept, err := want.KeepPasswords(have.Config)
		if err == nil && same(kept, have.Config) {
			return have.Config, nil
		}
		if want.Revision != 0 && want.Revision != have.Revision {
			return nil, api.Conflict.Errorf(
				"cannot configure site: its configuration was changed meanwhile; take the new one and change that")
		}
		if err == nil {
			err = kept.Host().Validate()
		}
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		return kept, refuseAdded(kept.Problems(), have.Config.Problems())
	}
}

func (m *Manager) earlier(revision int64) source {
	return func(tx *store.Tx, _ *spec.SiteRevision) (*spec.SiteConfig, error) {
		found, err := m.revision(tx, revision)
		if err != nil {
			return nil, err
		}
		return found.Config, nil
	}
}

func (m *Manager) revision(tx *store.Tx, revision int64) (*spec.SiteRevision, error) {
	site := m.site(tx)
	switch {
	case site == nil:
		return nil, errNoSite
	case revision == 0 || revision == site.Revision:
		return site, nil
	}
	if found := store.SiteRevisions().Get(tx, spec.RevisionID(revision)); found != nil {
		return found, nil
	}
	return nil, api.NotFound.Errorf(
		"cannot find revision %d of the site's configuration; roost site config history lists those that are kept", revision)
}

func (m *Manager) plan(ctx context.Context, want source) (out *api.ConfigPlan, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		_, _, out, err = m.propose(tx, want)
		return err
	})
	return out, err
}

func (m *Manager) changeSite(ctx context.Context, by store.Actor, note string, want source) (*spec.SiteConfig, error) {
	if err := m.write(ctx, by, note, want); err != nil {
		return nil, err
	}
	// The change is committed: hosts get it whether or not the client still waits.
	deriving, cancel := context.WithTimeout(context.WithoutCancel(ctx), deriveTimeout)
	defer cancel()
	if err := m.Ensure(deriving); err != nil { // the control plane tries again
		m.config.Log.Error("cannot derive configurations of hosts", "error", err)
	}
	return m.ShowSite(ctx, 0)
}

// write makes a configuration the newest revision of the site's. No host has it yet.
func (m *Manager) write(ctx context.Context, by store.Actor, note string, want source) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		have, next, _, err := m.propose(tx, want)
		if err != nil || same(next, have.Config) {
			return err
		}
		if err := requireAdmin(tx, by, have.Config.Components, next.Components); err != nil {
			return err
		}
		if have.Config.Kubernetes != nil && next.Kubernetes == nil { // hosts lose their own settings, too
			for _, c := range store.Configs().List(tx) {
				if err := requireAdmin(tx, by, c.Components, spec.Components{}); err != nil {
					return err
				}
			}
		}
		kept := store.SiteRevisions().IDs(tx)
		if len(kept) == 0 {
			store.SiteRevisions().Put(tx, have) // what was taken from the controller stands from now on
		}
		for len(kept) >= keptRevisions {
			store.SiteRevisions().Delete(tx, kept[0])
			kept = kept[1:]
		}
		revision := tx.Revision() + 1 // that of this transaction, for none comes between
		store.SiteRevisions().Put(tx, &spec.SiteRevision{
			Schema: 1, Revision: revision, Time: tx.Now(), By: by.Name, Note: note, Config: next,
		})
		tx.Audit(by, "configure site", "site/config", strings.TrimSpace(fmt.Sprintf("revision %d %s", revision, note)))
		return nil
	})
	return err
}

// propose holds a wanted configuration of the site against every host, and fails when one of them cannot have what it
// would get.
func (m *Manager) propose(tx *store.Tx, want source) (*spec.SiteRevision, *spec.SiteConfig, *api.ConfigPlan, error) {
	have := m.site(tx)
	if have == nil {
		return nil, nil, nil, errNoSite
	}
	wanted, err := want(tx, have)
	if err != nil {
		return nil, nil, nil, err
	}
	next := *wanted
	next.Schema, next.Revision = 1, 0
	plan := &api.ConfigPlan{Revision: have.Revision, Hosts: []api.HostConfigPlan{}}
	if err := catalogue.Check(next.Alarms, have.Config.Alarms); err != nil {
		return nil, nil, nil, api.Invalid.Wrap(err)
	}
	hosts := members(tx)
	for _, h := range hosts {
		if h.config == nil {
			continue
		}
		host, err := m.proposeHost(tx, h.Host, h.config, &next)
		if err != nil {
			return nil, nil, nil, err
		}
		plan.Hosts = append(plan.Hosts, *host)
	}
	if !same(&next, have.Config) {
		if err := next.Validate(); err != nil {
			return nil, nil, nil, api.Invalid.Wrap(err)
		}
		if err := keepsKubernetes(have.Config.Kubernetes, next.Kubernetes); err != nil {
			return nil, nil, nil, err
		}
		if err := checkSiteAddressesFree(hosts, have.Config, &next); err != nil {
			return nil, nil, nil, err
		}
		err = keepsDisks(have.Config.Ceph, next.Ceph, len(plan.Hosts))
	}
	plan.Changes = siteChanges(have.Config, &next)
	plan.Warnings = append(addressWarnings(tx, hosts, have.Config, &next), next.Problems()...)
	return have, &next, plan, err
}

func (m *Manager) proposeHost(
	tx *store.Tx, h *api.Host, have *spec.Config, site *spec.SiteConfig,
) (*api.HostConfigPlan, error) {
	from, patch := m.difference(tx, h.ID, have)
	patch = rebase(patch, from, site)
	next, err := derive(site, patch, h.Personality.RunsControlPlane())
	if err != nil {
		return nil, err
	}
	if !same(next, have) {
		if err := fits(tx, h, have, next, site); err != nil {
			return nil, api.Invalid.Errorf("cannot configure site: host %s cannot follow: %v", h.Name, err)
		}
	}
	if err := next.CheckSiteAddressesUnused(site.Addresses); err != nil {
		return nil, api.Invalid.Wrap(err)
	}
	return new(m.planHost(h, have, next, patch, shared(site))), nil
}

// keepsDisks refuses to wipe a disk on every host of the site by one line, which may be meant for one host.
func keepsDisks(have, want *spec.Ceph, hosts int) error {
	if want == nil || hosts < 2 {
		return nil
	}
	for _, d := range want.Disks {
		if d.Wipe && d.Host == "" && (have == nil || !slices.Contains(have.Disks, d)) {
			return api.Invalid.Errorf(
				"cannot use disk %s for Ceph: it would be wiped on each host that has one; name the host of each disk", d.Path)
		}
	}
	return nil
}

// sharedFields are the names that the site's configuration may hold at its top.
func sharedFields() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[spec.SiteConfig]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "schema" && name != "revision" {
			names = append(names, name)
		}
	}
	return names
}
