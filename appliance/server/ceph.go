package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Ceph performs operations on the site's Ceph cluster.
type Ceph interface {
	// RebuildCeph starts the restoration of Ceph's monitors.
	RebuildCeph(context.Context, store.Actor, api.RebuildRequest) (*api.Rebuild, error)
	// UpgradeCeph confirms a new major version of Ceph.
	UpgradeCeph(context.Context, store.Actor, api.CephUpgradeRequest) (*api.CephVersion, error)
	// RaiseFullRatio raises Ceph's full ratio temporarily.
	RaiseFullRatio(context.Context, store.Actor) (*api.RaisedFullRatio, error)
	// RepairCeph orders a repair on a host.
	RepairCeph(context.Context, store.Actor, api.CephRepairRequest) (*api.CephRepair, error)
}

// CephRoutes returns the routes that repair and upgrade Ceph.
func CephRoutes(m Ceph) Routes {
	const post = http.MethodPost
	rebuild := func(c *call, in *api.RebuildRequest) (*api.Rebuild, error) { return m.RebuildCeph(c.ctx, c.by, *in) }
	raise := func(c *call, _ *nothing) (*api.RaisedFullRatio, error) { return m.RaiseFullRatio(c.ctx, c.by) }
	repair := func(c *call, in *api.CephRepairRequest) (*api.CephRepair, error) {
		return m.RepairCeph(c.ctx, c.by, *in)
	}
	upgrade := func(c *call, in *api.CephUpgradeRequest) (*api.CephVersion, error) {
		return m.UpgradeCeph(c.ctx, c.by, *in)
	}
	return Routes{
		on(post, "/v1/ceph/rebuild", admin, "rebuildMonitorsOfCeph", rebuild).
			audited("rebuild monitors").seedCannot("rebuild Ceph's monitors"),
		on(post, "/v1/ceph/raise-full-ratio", operator, "raiseFullRatioOfCeph", raise).
			audited("raise full ratio").anySession().seedCannot("raise Ceph's full ratio"),
		on(post, "/v1/ceph/repair", operator, "repairCeph", repair).audited("repair Ceph").seedCannot("repair Ceph"),
		on(post, "/v1/ceph/upgrade", operator, "upgradeCeph", upgrade).
			audited("upgrade Ceph").withDryRun().seedCannot("upgrade Ceph"),
	}
}
