package control

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/openstack"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// services returns the service manager of a store. removable may be nil if the manager does not reconcile.
func (c *Config) services(
	s *store.Store, site func(*store.Tx) *spec.Config, removable func(context.Context, string) error,
) *service.Manager {
	return service.New(service.Config{
		Store: s, Host: c.Self.ID, URL: c.Registry, Site: site,
		HasCephKeys:  func(tx *store.Tx) bool { return component.HasSecrets(tx, "ceph") },
		HasCloudKeys: func(tx *store.Tx) bool { return component.HasSecrets(tx, "openstack") },
		Addresses:    component.OwnAddresses, Removable: removable, Remove: enroll.Remove, Offered: offeredMemory,
	})
}

// offeredMemory returns the MiB that Nova offers on a host.
func offeredMemory(h *api.Host, p *api.Placement, c *spec.Config) int {
	return openstack.Offered(h, p, c, ceph.Memory(c, p, h.Name, h.Personality.RunsControlPlane(), h.Memory))
}

// serveIsolations connects the service manager's topic.
func (c *Control) serveIsolations() {
	c.topics[service.Topic] = c.services
	c.RunWhileActive(func(ctx context.Context) error { return c.services.RunTopic(ctx, c.config.Log) })
}

// operations returns the changes of components that are in progress. A seed has none.
func (c *Control) operations(tx *store.Tx) []api.Operation {
	if c.services == nil {
		return nil
	}
	return append(c.services.Operations(tx), config.PendingDefaults(tx)...)
}
