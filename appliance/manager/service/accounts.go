package service

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// reconcileAccounts makes the accounts of a placement match the site's operators, and describes the change.
//
// A placement from before release 0.4 has no accounts. Its site has shared credentials if it may have issued some.
func (m *Manager) reconcileAccounts(tx *store.Tx, p *api.Placement, f *facts) edit {
	next := &api.Accounts{}
	for _, o := range operatorsByUser(tx) {
		if f.Config.Ceph != nil || f.Config.OpenStack != nil {
			next.Users = append(next.Users, o.Account())
		}
		if f.Config.Kubernetes != nil {
			next.Kubernetes = append(next.Kubernetes, kubernetesAccount(o, f.Now))
		}
	}
	switch have := p.Accounts; {
	case have == nil:
		next.Shared = m.config.HasCephKeys(tx) || m.config.HasCloudKeys(tx)
	case slices.Equal(have.Users, next.Users) && slices.Equal(have.Kubernetes, next.Kubernetes):
		return edit{}
	default:
		next.Shared = have.Shared
		next.Retired = have.Retired
	}
	p.Accounts = next
	return edit{description: "the operators have changed", routine: true}
}

// operatorsByUser returns the operators who have accounts, sorted by their users. An operator of single VMs has none.
func operatorsByUser(tx *store.Tx) (list []*api.Operator) {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return nil
	}
	for key := range site.Operators {
		if o := store.Operator(tx, site, key); o != nil && api.RoleRank(o.Role) > 0 && !o.Ended {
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

// retireShared has the hosts invalidate the shared credentials, once that is ordered and nothing delays it. It cannot
// be undone.
func retireShared(tx *store.Tx, p *api.Placement) (change string) {
	if !retirementOrdered(tx, p) || retirementDelay(tx, p) != "" {
		return ""
	}
	p.Accounts = &api.Accounts{Retired: true, Users: p.Accounts.Users, Kubernetes: p.Accounts.Kubernetes}
	return "the hosts invalidate the shared credentials of Ceph and OpenStack"
}

func retirementOrdered(tx *store.Tx, p *api.Placement) bool {
	return p.Accounts != nil && p.Accounts.Shared && store.Retirements().Get(tx, "site") != nil
}

// retirementDelay returns the change that must end before the keys of Ceph's administrator are replaced, or "".
func retirementDelay(tx *store.Tx, p *api.Placement) string {
	switch u := store.Updates().Last(tx); {
	case u != nil && u.State != api.Done:
		return "the update; see roost update status"
	case p.Secrets.Rotation.Active():
		return "the rotation of secrets; see roost site secrets"
	case p.Rebuild != nil:
		return "the rebuild of Ceph's monitors"
	}
	for _, h := range store.Hosts().Scan(tx) {
		if h.Phase == api.InService && h.IsOutdated() { // it would not get the new keys
			return "the update of " + h.Name + " to Roost 0.4; start it with roost update start"
		}
	}
	return ""
}

// pendingRetirement returns the operation of a retirement that is delayed.
func pendingRetirement(tx *store.Tx, p *api.Placement) []api.Operation {
	if !retirementOrdered(tx, p) {
		return nil
	}
	delay := retirementDelay(tx, p)
	if delay == "" {
		return nil
	}
	return []api.Operation{{
		Kind: api.PendingChange, Subject: "retirement of shared credentials", Step: "waiting for the end of " + delay,
	}}
}
