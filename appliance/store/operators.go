package store

import (
	"roost/appliance/api"
	"roost/images"
)

// Operator returns the operator with a key, or nil. It merges the site record's entry with the operator's own record.
func Operator(tx *Tx, site *api.Site, key images.Digest) *api.Operator {
	if site == nil {
		return nil
	}
	name, role, ok := api.ParseOperatorEntry(site.Operators[key])
	if !ok {
		return nil
	}
	out := Operators().Get(tx, key.Hex())
	if out == nil {
		out = &api.Operator{Schema: 1, Fingerprint: key}
	}
	out.Name, out.Role = name, role
	return out
}
