package bmc

import (
	"slices"
	"strings"

	"github.com/google/uuid"

	"roost/appliance/api"
	"roost/appliance/store"
)

// identity is the system UUID and serial number of a machine. Either may be empty.
type identity struct{ uuid, serial string }

func newIdentity(id, serial string) identity {
	return identity{api.Sanitize(api.UniqueUUID(id), 40), strings.TrimSpace(api.Sanitize(serial, 80))}
}

// identities returns the identity of a host and those of the others. Any client can enroll a machine with any
// identity, so a discovered machine cannot make that of an approved host ambiguous.
func identities(tx *store.Tx, h *api.Host) (own identity, others []identity) {
	for _, o := range store.Hosts().Scan(tx) {
		id := newIdentity(o.UUID, o.Serial)
		if o.ID == h.ID || o.UUID == "" { // only the inventory follows a disk into another machine
			if i := store.Inventories().Peek(tx, o.ID); i != nil {
				id = newIdentity(i.System.UUID, i.System.Serial)
			}
		}
		if o.ID == h.ID {
			own = id
		} else if o.Phase != api.Discovered || h.Phase == api.Discovered {
			others = append(others, id)
		}
	}
	return own, others
}

// sameUUID accepts the byte orders of RFC 4122, SMBIOS and IPMI, because firmware updates change which one a BMC uses.
func (a identity) sameUUID(b identity) bool {
	reversed, err := uuid.Parse(a.uuid)
	slices.Reverse(reversed[:])
	return err == nil && (api.SameUUID(a.uuid, b.uuid) || api.SameUUID(reversed.String(), b.uuid))
}

func (a identity) sameSerial(b identity) bool {
	return a.serial != "" && strings.EqualFold(a.serial, b.serial)
}

// verify returns an error unless the identity that a BMC reports is that of the target, and of no other host.
//
// A serial number other than the host's is no contradiction by itself, because some BMCs report that of the board. But
// it must not change after the registration.
func (t *target) verify(got identity) error {
	byUUID := got.sameUUID(t.own)
	bySerial := got.sameSerial(t.own)
	otherUUID := slices.ContainsFunc(t.others, got.sameUUID)
	otherSerial := slices.ContainsFunc(t.others, got.sameSerial)
	switch {
	case !byUUID && (otherUUID || got.uuid != "" && t.own.uuid != ""):
		return failure(api.BMCWrongMachine, "the BMC belongs to another machine, with the UUID %s", got.uuid)
	case !bySerial && otherSerial, got.serial != "" && t.bmc.Serial != "" && got.serial != t.bmc.Serial:
		return failure(api.BMCWrongMachine, "the BMC belongs to another machine, with the serial number %s", got.serial)
	case byUUID && !otherUUID, bySerial && !otherSerial:
		return nil
	}
	return failure(api.BMCWrongMachine,
		"neither the BMC's UUID %q nor its serial number %q identifies this host alone", got.uuid, got.serial)
}
