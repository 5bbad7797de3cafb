package trust

import (
	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// sharedRetired reports whether the credentials that all operators of a role share are retired, or are about to be.
func sharedRetired(tx *store.Tx) bool {
	return store.Retirements().Get(tx, "site") != nil || store.Placement(tx).Accounts.IsRetired()
}

// hasShared reports whether the next change that ends an operator's access has shared credentials to retire.
func hasShared(tx *store.Tx) bool {
	accounts := store.Placement(tx).Accounts
	return accounts != nil && accounts.Shared && !sharedRetired(tx)
}

// retireShared orders the retirement of the shared credentials, and reports whether the site is known to have them.
// Every change that ends an operator's access calls it, because that operator may have a copy. cause names the change.
func retireShared(tx *store.Tx, by store.Actor, cause string) bool {
	if sharedRetired(tx) || store.Placement(tx).Accounts.Personal() {
		return false
	}
	known := hasShared(tx) // a placement from an old backup has no accounts yet
	store.Retirements().Put(tx, &store.Retirement{Schema: 1})
	if known {
		tx.Audit(by, "retire shared credentials", "site", "because of "+cause)
	}
	return known
}

// retireSharedOf is [retireShared] for a change of one operator. One with limited rights has no valid copy: release 0.4
// denies them, and the change that limits an operator's rights is a demotion.
func retireSharedOf(tx *store.Tx, by store.Actor, rights api.Rights, cause string) bool {
	return !rights.IsLimited() && retireShared(tx, by, cause)
}

// reducesAccess reports whether a key without limits loses any of its rights. See [api.Site.Operators].
func reducesAccess(before, after map[images.Digest]string) bool {
	for key, entry := range before {
		_, former, _ := parseEntry(entry)
		_, rights, _ := parseEntry(after[key])
		if !former.IsLimited() && !rights.Includes(former) {
			return true
		}
	}
	return false
}

// mergeRetirement carries the retirement from the site's current store into a restored one, and orders it if the
// restore leaves the site with operators who have less access.
func mergeRetirement(tx, current *store.Tx, by store.Actor, reduced bool) []api.RestoreChange {
	due := reduced && hasShared(current)
	if due || sharedRetired(current) {
		store.Retirements().Put(tx, &store.Retirement{Schema: 1})
	}
	if !due {
		return nil
	}
	tx.Audit(by, "retire shared credentials", "site", "because the restore removes or demotes an operator")
	name := store.Sites().Get(current, "site").Name
	return []api.RestoreChange{{Kind: "site", Name: name, Action: api.RestoreChanges, Detail: api.RetirementEffect}}
}
