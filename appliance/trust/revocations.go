package trust

import (
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Roster lists the operators and keys of a site, in a form that can be kept outside its store.
type Roster struct {
	Operators []*api.Operator `json:"operators"`
	Retired   []images.Digest `json:"retired,omitempty"` // see [Retired]
	// Console is the installed certificate with its key, or nil. An earlier key may have leaked.
	Console *api.ConsoleCertificate `json:"console,omitempty"`
	// SharedRetired is set once the credentials that all operators of a role share must no longer work.
	SharedRetired bool `json:"sharedRetired,omitempty"`
}

// ReadRoster returns the site's roster.
func ReadRoster(tx *store.Tx) Roster {
	out := Roster{Retired: Retired(tx), Console: certificates().Get(tx, consoleID), SharedRetired: sharedRetired(tx)}
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return out
	}
	for _, key := range slices.Sorted(maps.Keys(site.Operators)) {
		if o := store.Operator(tx, site, key); o != nil {
			out.Operators = append(out.Operators, o)
		}
	}
	return out
}

// Apply gives a restored store the operators and the console certificate of a roster that is newer than its backup,
// and retires the roster's CAs. Operators who were added since the backup stay, because one may be the only admin.
func (r Roster) Apply(tx *store.Tx, by store.Actor) (changes []api.RestoreChange) {
	entries := map[images.Digest]string{}
	for _, o := range r.Operators {
		entries[o.Fingerprint] = api.OperatorEntry(o.Name, o.Rights().Encode())
		store.Operators().Put(tx, o)
	}
	for _, o := range ReadRoster(tx).Operators {
		name, rights, stays := parseEntry(entries[o.Fingerprint])
		change := api.RestoreChange{Kind: "operator", Name: o.Name}
		switch {
		case !stays:
			change.Action = api.RestoreOmits
			change.Detail = "key " + Show(o.Fingerprint)
			store.Operators().Delete(tx, o.Fingerprint.Hex())
			tx.Audit(by, "remove operator", "operator/"+o.Name, change.Detail+"; removed after the backup")
		case rights.Encode() != o.Rights().Encode():
			change.Action = api.RestoreKeeps
			change.Detail = "role " + rights.String() + "; the backup has " + o.Rights().String()
			tx.Audit(by, "change operator", "operator/"+name, change.Detail)
		default:
			continue
		}
		changes = append(changes, change)
	}
	for _, o := range r.Operators {
		if _, _, known := OperatorOf(store.Sites().Get(tx, "site"), o.Fingerprint); !known {
			change := api.RestoreChange{Kind: "operator", Name: o.Name, Action: api.RestoreKeeps}
			change.Detail = "role " + o.Rights().String() + ", key " + Show(o.Fingerprint) + "; added after the backup"
			tx.Audit(by, "add operator", "operator/"+o.Name, change.Detail)
			changes = append(changes, change)
		}
	}
	store.SetOperators(tx, entries)
	if r.SharedRetired {
		retireShared(tx, by, "their retirement after the backup")
	}
	for _, fingerprint := range r.Retired {
		a := authorities().Get(tx, fingerprint.Hex())
		if a == nil {
			a = &authorityRecord{Schema: 1, Fingerprint: fingerprint}
		}
		retire(tx, a)
	}
	if r.Console == nil {
		certificates().Delete(tx, consoleID)
	} else {
		certificates().PutAs(tx, consoleID, r.Console)
	}
	return changes
}
