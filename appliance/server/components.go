package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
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

func (s *Server) componentRoutes() []route {
	return []route{
		on(http.MethodPost, "/v1/components/{component}/access", reader, "getAccessToComponent", s.accessComponent).
			audited("get access to component"),
		on(http.MethodPost, "/v1/ceph/rebuild", admin, "rebuildMonitorsOfCeph", s.rebuildCeph).
			audited("rebuild monitors"),
		on(http.MethodPost, "/v1/ceph/raise-full-ratio", operator, "raiseFullRatioOfCeph", s.raiseFullRatio).
			audited("raise full ratio").anySession(),
		on(http.MethodPost, "/v1/ceph/repair", operator, "repairCeph", s.repairCeph).audited("repair Ceph"),
		on(http.MethodPost, "/v1/ceph/upgrade", operator, "upgradeCeph", s.upgradeCeph).audited("upgrade Ceph").
			withDryRun(),
		on(http.MethodPost, "/v1/node/components/{component}", node, "joinComponent",
			change("component", s.config.Components.Join)).
			audited("join component").maxBody(inventoryLimit).forAllHosts(),
		on(http.MethodPost, "/v1/node/claim", node, "claimVMs", s.claimVMs).
			audited("claim VMs").maxBody(inventoryLimit).leniently().forHosts(api.Personality.RunsWorkloads),
	}
}

func (s *Server) claimVMs(c *call, in *api.Claim) (*api.ClaimResult, error) {
	return openstack.Grant(c.ctx, s.config.Store, c.by, in)
}

func (s *Server) rebuildCeph(c *call, in *api.RebuildRequest) (*api.Rebuild, error) {
	if s.config.Ceph == nil {
		return nil, api.Conflict.Errorf("cannot rebuild Ceph's monitors: the site has no controller yet")
	}
	return s.config.Ceph.RebuildCeph(c.ctx, c.by, *in)
}

func (s *Server) raiseFullRatio(c *call, _ *nothing) (*api.RaisedFullRatio, error) {
	if s.config.Ceph == nil {
		return nil, api.Conflict.Errorf("cannot raise Ceph's full ratio: the site has no controller yet")
	}
	return s.config.Ceph.RaiseFullRatio(c.ctx, c.by)
}

func (s *Server) repairCeph(c *call, in *api.CephRepairRequest) (*api.CephRepair, error) {
	if s.config.Ceph == nil {
		return nil, api.Conflict.Errorf("cannot repair Ceph: the site has no controller yet")
	}
	return s.config.Ceph.RepairCeph(c.ctx, c.by, *in)
}

func (s *Server) upgradeCeph(c *call, in *api.CephUpgradeRequest) (*api.CephVersion, error) {
	if s.config.Ceph == nil {
		return nil, api.Conflict.Errorf("cannot upgrade Ceph: the site has no controller yet")
	}
	return s.config.Ceph.UpgradeCeph(c.ctx, c.by, *in)
}

// accessComponent issues an operator's credentials for a component.
func (s *Server) accessComponent(c *call, in *api.CredentialRequest) (*api.Credentials, error) {
	caller := component.Caller{Key: c.caller.Fingerprint, Role: c.by.Role}
	return s.config.Components.Access(c.ctx, c.by, caller, c.path("component"), in)
}
