package store

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images/spelling"
)

// FindHost returns the host that ref identifies. ref is a name, an ID, or one of the following if it is unique: a
// prefix of at least 6 characters of the ID or the key fingerprint, a MAC address, a serial number or an IP address.
func FindHost(tx *Tx, ref string) (*api.Host, error) {
	if ref == "" || strings.Contains(ref, "/") {
		return nil, api.Invalid.Errorf("cannot find host %q: not a name or an id", ref)
	}
	if h := Hosts().Get(tx, ref); h != nil {
		return h, nil
	}
	var found, byHardware []*api.Host
	var names []string
	for _, h := range Hosts().Scan(tx) {
		if h.Name == ref {
			return Hosts().Get(tx, h.ID), nil
		}
		names = append(names, h.Name)
		if len(ref) >= 6 && (strings.HasPrefix(h.ID, ref) ||
			strings.HasPrefix(h.Fingerprint.Hex(), strings.TrimPrefix(ref, "sha256:"))) {
			found = append(found, h)
		} else if hasHardware(h, ref) {
			byHardware = append(byHardware, h)
		}
	}
	if len(found) == 0 { // hardware is self-reported, so identifiers that the site assigned take precedence
		found = byHardware
	}
	switch len(found) {
	case 0:
		return nil, &api.Problem{Kind: api.NotFound,
			Detail: fmt.Sprintf(
				"cannot find host %q: no host has this name, id, fingerprint, address or serial number", ref),
			Hint: unknownHostHint(ref, names)}
	case 1:
		return Hosts().Get(tx, found[0].ID), nil
	}
	return nil, &api.Problem{Kind: api.Conflict,
		Detail: fmt.Sprintf("cannot find host %q: %d hosts match it", ref, len(found)),
		Hint:   "use the name that roost host list -o wide shows"}
}

// unknownHostHint suggests the nearest name. It mentions that discovered machines expire only if ref can be one.
func unknownHostHint(ref string, names []string) string {
	hint := "roost host list shows all hosts"
	if _, err := net.ParseMAC(ref); err == nil || strings.HasPrefix(ref, "new-") {
		hint += "; an unapproved machine is forgotten after a day offline, until it boots from the network again"
	}
	if nearest := spelling.Nearest(ref, names); nearest != "" {
		return "did you mean " + nearest + "? " + hint
	}
	return hint
}

// hasHardware reports whether ref is a MAC address, an IP address or the serial number of a host.
func hasHardware(h *api.Host, ref string) bool {
	if mac, err := net.ParseMAC(ref); err == nil && slices.Contains(h.MACs, mac.String()) {
		return true
	}
	return strings.EqualFold(h.Serial, ref) || slices.ContainsFunc(h.Addresses, func(address string) bool {
		address, _, _ = strings.Cut(address, "/")
		return address == ref
	})
}
