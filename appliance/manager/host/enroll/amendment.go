package enroll

import (
	"cmp"
	"encoding/json"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/store"
)

// amend completes the approval of a machine whose installation has failed from the previous one. For any other machine
// it returns a. The name and the personality cannot change, because the components may have assigned roles by them.
func amend(tx *store.Tx, ref string, a *api.Approval) (*api.Approval, error) {
	h, err := store.FindHost(tx, ref)
	if err != nil || !h.InstallationFailed() {
		return a, nil // the caller reports an unknown host
	}
	var previous api.Assignment
	if err := json.Unmarshal(cmp.Or(grants().Get(tx, h.ID), &api.Grant{}).Document, &previous); err != nil {
		return nil, fmt.Errorf("cannot read the previous approval of host %s: %w", h.Name, err)
	}
	out := *a
	out.Name = cmp.Or(a.Name, h.Name)
	out.Personality = cmp.Or(a.Personality, h.Personality)
	if out.Name != h.Name || out.Personality != h.Personality {
		return nil, &api.Problem{
			Kind:   api.Conflict,
			Detail: fmt.Sprintf("cannot change the name or personality of %s %s by an approval", h.Personality, h.Name),
			Hint:   "run roost host forget " + h.Name + " --keep-disks, and boot it from the network again",
		}
	}
	out.Fingerprint = cmp.Or(a.Fingerprint, h.Fingerprint)
	out.Release = cmp.Or(a.Release, previous.Release)
	out.Authority = cmp.Or(a.Authority, previous.JoinAuthority)
	if a.Disk == "" { // the permission to wipe never passes to another disk
		out.Disk = previous.Disk
		out.Wipe = a.Wipe || previous.Wipe
	}
	return &out, nil
}
