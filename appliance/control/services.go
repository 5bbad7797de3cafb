package control

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/openstack"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service"
	"roost/appliance/operation"
	"roost/appliance/server"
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

// placementModule places the components on hosts, and isolates fenced hosts from them.
func (c *Control) placementModule() module {
	return module{
		routes:   server.CephRoutes(c.services),
		topic:    c.services.Topic(),
		machines: []operation.Machine{c.services.Machine()},
		run:      func(ctx context.Context) error { return c.services.RunTopic(ctx, c.config.Log) },
		loops: []loop{{
			name: "placement", reconcile: c.services.Ensure,
			watches: []string{"placement", "vote", "host", "config", "fence", "service", "site", "operator", "update"},
			pause:   200 * time.Millisecond, every: 5 * time.Second,
		}},
	}
}

// operations returns the changes of components that are in progress.
func (c *Control) operations(tx *store.Tx) []api.Operation {
	return append(c.services.Operations(tx), config.PendingDefaults(tx)...)
}
