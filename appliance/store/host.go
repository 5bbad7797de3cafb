package store

import (
	"fmt"
	"strings"

	"roost/appliance/api"
)

// FindHost returns the host that ref names: its name, its id, or a beginning (of 6 or more characters) of its id or of
// the digits of its key's fingerprint that no other host shares.
func FindHost(tx *Tx, ref string) (*api.Host, error) {
	if ref == "" || strings.Contains(ref, "/") {
		return nil, api.Invalid.Errorf("cannot find host %q: not a name or an id", ref)
	}
	if h := Hosts().Get(tx, ref); h != nil {
		return h, nil
	}
	var found []*api.Host
	for _, h := range Hosts().Scan(tx) {
		if h.Name == ref {
			return Hosts().Get(tx, h.ID), nil
		}
		if len(ref) >= 6 && (strings.HasPrefix(h.ID, ref) ||
			strings.HasPrefix(h.Fingerprint.Hex(), strings.TrimPrefix(ref, "sha256:"))) {
			found = append(found, h)
		}
	}
	switch len(found) {
	case 0:
		return nil, &api.Problem{Kind: api.NotFound,
			Detail: fmt.Sprintf("cannot find host %q: no host has this name, id or fingerprint", ref),
			Hint:   "roost host list shows all; a machine that left for a day is forgotten until it boots from the network again"}
	case 1:
		return Hosts().Get(tx, found[0].ID), nil
	}
	return nil, api.Conflict.Errorf("cannot find host %q: %d hosts begin with it", ref, len(found))
}
