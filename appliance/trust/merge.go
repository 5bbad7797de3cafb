package trust

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Merge carries revocations from the site's current store into a restored one, so that no operator has more access
// after the restore than before. It also keeps the controllers' CAs and URLs, and the console certificate. The
// operator by, who restores the site, keeps their role, so that the site still has an admin.
func Merge(tx, current *store.Tx, by store.Actor) (changes []api.RestoreChange) {
	backup := store.Sites().Get(tx, "site")
	now := store.Sites().Get(current, "site")
	if backup == nil || now == nil {
		return nil
	}
	operators, changes := mergeOperators(backup, now, by)
	changes = append(changes, mergeRetirement(tx, current, by, reducesAccess(now.Operators, operators))...)
	store.SetOperators(tx, operators)
	for _, id := range store.Operators().IDs(tx) {
		store.Operators().Delete(tx, id)
	}
	for key := range operators {
		store.Operators().Copy(tx, current, key.Hex())
	}
	store.SetURLs(tx, now.Controllers)
	retired := Retired(tx)
	for _, a := range authorities().List(current) {
		if !a.Retired.IsZero() || !slices.Contains(retired, a.Fingerprint) {
			authorities().Copy(tx, current, a.Fingerprint.Hex())
		}
		authorityCertificates().Copy(tx, current, a.Fingerprint.Hex())
	}
	if !reflect.DeepEqual(certificates().Get(tx, consoleID), certificates().Get(current, consoleID)) {
		certificates().Copy(tx, current, consoleID) // it may have been replaced because its key leaked
		changes = append(changes, api.RestoreChange{
			Kind: "site", Name: now.Name, Action: api.RestoreKeeps, Detail: "certificate of the console",
		})
	}
	return changes
}

// mergeOperators returns the current operators that the backup has, too, each with the rights in the backup if
// their current ones include those. An operator whose key was replaced is matched by name.
func mergeOperators(backup, now *api.Site, by store.Actor) (out map[images.Digest]string, changes []api.RestoreChange) {
	note := func(name, action, detail string) {
		changes = append(changes, api.RestoreChange{Kind: "operator", Name: name, Action: action, Detail: detail})
	}
	revoked := map[string]api.Rights{} // rights in the backup, by name
	for _, key := range slices.Sorted(maps.Keys(backup.Operators)) {
		if name, rights, _ := OperatorOf(backup, key); now.Operators[key] == "" {
			revoked[name] = rights
			note(name, api.RestoreOmits, "key "+Show(key))
		}
	}
	out = map[images.Digest]string{}
	for _, key := range slices.Sorted(maps.Keys(now.Operators)) {
		name, rights, _ := OperatorOf(now, key)
		_, former, known := OperatorOf(backup, key)
		if !known {
			former, known = revoked[name]
		}
		switch {
		case known && former.Encode() == rights.Encode():
		case by.Name == "operator/"+name:
			note(name, api.RestoreKeeps, "role "+rights.String()+", because they restore the site")
		case !known:
			note(name, api.RestoreRemoves, "added after the backup")
			continue
		case rights.Includes(former):
			note(name, api.RestoreChanges, fmt.Sprintf("role %s instead of %s", former, rights))
			rights = former
		default:
			note(name, api.RestoreKeeps, fmt.Sprintf("role %s; the backup has %s", rights, former))
		}
		out[key] = api.OperatorEntry(name, rights.Encode())
	}
	return out, changes
}
