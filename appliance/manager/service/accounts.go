package service

import (
	"cmp"
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// reconcileAccounts makes the accounts of a placement match the site's operators, and describes the change.
//
// A site starts with shared credentials only if it may have issued some. Release 0.3 drops the record when it changes
// the placement, and issues shared ones, so the decision is then made again.
func (m *Manager) reconcileAccounts(tx *store.Tx, p *api.Placement, f *facts) (change string) {
	var users []api.Account
	if site := store.Sites().Get(tx, "site"); site != nil && (f.config.Ceph != nil || f.config.OpenStack != nil) {
		for key := range site.Operators {
			if o := store.Operator(tx, site, key); o != nil {
				users = append(users, o.Account())
			}
		}
	}
	slices.SortFunc(users, func(a, b api.Account) int { return cmp.Compare(a.User, b.User) })
	switch {
	case p.Accounts == nil:
		p.Accounts = &api.Accounts{Shared: m.config.HasCephKeys(tx) || m.config.HasCloudKeys(tx), Users: users}
	case !slices.Equal(p.Accounts.Users, users):
		p.Accounts = &api.Accounts{Shared: p.Accounts.Shared, Retired: p.Accounts.Retired, Users: users}
	default:
		return ""
	}
	return newAccounts
}

// RetireSharedCredentials has the hosts invalidate the credentials of Ceph and OpenStack that operators share. It
// cannot be undone, and releases without personal accounts cannot run in the site afterwards.
func (m *Manager) RetireSharedCredentials(ctx context.Context, by store.Actor) (out *api.Accounts, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		p, f := store.Placement(tx).Clone(), m.facts(tx)
		if m.reconcileAccounts(tx, p, f); p.Accounts.Personal() {
			out = p.Accounts
			return nil
		}
		if u := store.Updates().Last(tx); u != nil && u.State != api.Done {
			return api.Conflict.Errorf("cannot retire the shared credentials: an update is in progress; " +
				"see roost update status")
		}
		if p.Secrets.Rotation.Active() {
			return api.Conflict.Errorf("cannot retire the shared credentials: secrets are being rotated; " +
				"see roost site secrets")
		}
		for _, h := range f.hosts {
			if h.Phase == api.InService && (!supported(h) || !h.Software.Running.Has(images.FeatureAccounts)) {
				return api.Conflict.Errorf("cannot retire the shared credentials: host %s runs, or may soon return "+
					"to, a release that needs them; complete an update first, see roost update status", h.Name)
			}
		}
		out = &api.Accounts{Retired: true, Users: p.Accounts.Users}
		p.Accounts = out
		store.Placements().Put(tx, p)
		tx.Audit(by, "retire shared credentials", "site", "")
		return nil
	})
	return out, err
}
