package control

import (
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/store"
)

// migrationModule creates the manager that gives an older site the defaults of this release.
func (c *Control) migrationModule() module {
	migration := &config.Migration{
		Configs: c.configs, Firewalls: c.firewall, TriesOrder: triesOrder, Monotonic: time.Now,
	}
	return module{loops: []loop{{
		name: "defaults", reconcile: migration.Ensure, every: 10 * time.Second, takeOver: migration.TakeOver,
	}}}
}

func triesOrder(tx *store.Tx) bool {
	r := memberships().Get(tx, membershipKind)
	return r != nil && r.Configure != nil && r.Configure.State == api.TaskUpdating
}
