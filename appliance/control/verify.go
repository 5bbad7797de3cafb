package control

import (
	"roost/appliance/api"
	"roost/appliance/manager/host"
	"roost/appliance/manager/service/verify"
	"roost/appliance/store"
)

// addVerification creates the manager of roost site verify.
func (c *Control) addVerification() {
	c.verifier = verify.New(verify.Config{
		Store: c.store, Host: c.config.hostID(), CheckBMC: c.bmcs.Check, Fence: c.fences.Fence, Log: c.config.Log,
		Blockers: func(tx *store.Tx, h *api.Host) []api.Blocker {
			return host.PowerBlockers(tx, h, func(other *api.Host) bool {
				return c.bmcs.PoweredOffByOperator(tx, other.ID)
			})
		},
	})
	c.topics[verify.Topic] = c.verifier
	c.RunWhileActive(c.verifier.Run)
}
