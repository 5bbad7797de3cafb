package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// reconcileAccounts makes the accounts of a placement match the site's operators, and describes the change.
//
// A site starts with shared credentials only if it may have issued some. Release 0.3 drops the record when it changes
// the placement, and issues shared ones, so the decision is then made again.
func (m *Manager) reconcileAccounts(tx *store.Tx, p *api.Placement, f *facts) (change string) {
	next := &api.Accounts{}
	for _, o := range operatorsByUser(tx) {
		if f.config.Ceph != nil || f.config.OpenStack != nil {
			next.Users = append(next.Users, o.Account())
		}
		if f.config.Kubernetes != nil {
			next.Kubernetes = append(next.Kubernetes, kubernetesAccount(o, f.now))
		}
	}
	switch have := p.Accounts; {
	case have == nil:
		next.Shared = m.config.HasCephKeys(tx) || m.config.HasCloudKeys(tx)
	case slices.Equal(have.Users, next.Users) && slices.Equal(have.Kubernetes, next.Kubernetes):
		return ""
	default:
		next.Shared, next.Retired = have.Shared, have.Retired
	}
	p.Accounts = next
	return newAccounts
}

// operatorsByUser returns the site's operators, sorted by the users of their accounts.
func operatorsByUser(tx *store.Tx) (list []*api.Operator) {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return nil
	}
	for key := range site.Operators {
		if o := store.Operator(tx, site, key); o != nil {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b *api.Operator) int { return cmp.Compare(a.Account().User, b.Account().User) })
	return list
}

// kubernetesAccount returns an operator's account in Kubernetes.
//
// A certificate of release 0.4 identifies an operator only by name, and only that release records the ones it issues.
// The name is accepted until that certificate expires, unless it would also admit one that must have ended: that of a
// former key with this name, or one from before a rotation.
func kubernetesAccount(o *api.Operator, now time.Time) api.KubernetesAccount {
	out := api.KubernetesAccount{User: o.Account().User, Role: o.Role}
	for _, c := range o.Credentials {
		oldestValid := now.Add(c.Issued.Sub(c.Expires))
		if c.Component == images.Kubernetes && now.Before(c.Expires) &&
			o.Added.Before(oldestValid) && o.Rotated.Before(oldestValid) {
			out.Name = o.Name
		}
	}
	return out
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
		out = &api.Accounts{Retired: true, Users: p.Accounts.Users, Kubernetes: p.Accounts.Kubernetes}
		p.Accounts = out
		store.Placements().Put(tx, p)
		tx.Audit(by, "retire shared credentials", "site", "")
		return nil
	})
	return out, err
}
