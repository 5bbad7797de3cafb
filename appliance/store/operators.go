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
	out.Name = name
	rights := api.DecodeRights(role)
	out.Role = rights.Role
	out.VMs = rights.VMs
	out.Until = rights.Until
	out.Ended = rights.EndedAt(tx.Now())
	return out
}

// Retirement orders the end of the credentials that all operators of a role share. The service manager carries it out.
// It is not a part of the placement, because release 0.4 would drop it from there.
type Retirement struct {
	Schema int `json:"schema"` // 1
}

// Retirements holds one object, named "site", once a change has had to end an operator's access.
func Retirements() Table[Retirement] {
	return Table[Retirement]{kind: "retirement", identify: func(*Retirement) string { return "site" }}
}
