package enroll

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// checkFenced refuses a new host at an address that a fence keeps on Ceph's blocklist. others are the hosts that
// remain. Forgetting a host ends its fence, unless the machine may still be running.
func checkFenced(fences []*api.Fence, h *api.Host, config *spec.Config, others []*api.Host) error {
	for _, f := range fences {
		at := slices.IndexFunc(f.Addresses,
			func(a string) bool { return config.Has(a) || slices.Contains(h.Addresses, a) })
		remains := slices.ContainsFunc(others, func(o *api.Host) bool { return o.ID == f.Host })
		if at < 0 || !f.IsProven() || f.State == api.FenceReturning || !remains && f.Proof != api.ProofLease {
			continue
		}
		hint := "switch the former machine off or restart it, and run roost host fence " + f.Name + " --is-off"
		if remains {
			hint = "give the machine another address, or run roost host forget " + f.Name
		}
		return &api.Problem{
			Kind: api.Conflict, Hint: hint,
			Detail: fmt.Sprintf("cannot approve host %s: its address %s is reserved for the fenced host %s",
				h.Name, f.Addresses[at], f.Name),
		}
	}
	return nil
}
