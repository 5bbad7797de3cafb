package control

import (
	"context"
	"net/netip"
	"time"

	"roost/appliance/component/kubernetes"
	"roost/appliance/control/leases"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/forwarding"
	"roost/appliance/server"
	"roost/appliance/store"
)

// tunnelModule creates the manager of roost site forward.
func (c *Control) tunnelModule() module {
	m := forwarding.New(forwarding.Config{
		Store: c.store, VM: c.vms.Endpoints, Pod: c.findBackend, BMC: c.bmcs.Show, BMCs: c.bmcs.Hostnames,
		Self: c.configs.Components, Leases: leases.AddressesOf,
		Hosts: func(tx *store.Tx) []netip.Prefix { return firewall.MembersOf(tx).Hosts },
		Allow: c.config.Allow, Now: c.config.Now,
	})
	return module{routes: server.TunnelRoutes(m), run: m.Run}
}

func (c *Control) findBackend(ctx context.Context, query kubernetes.BackendQuery) (kubernetes.Backend, error) {
	secrets, err := c.components.Secrets(ctx, kubernetes.Authority{}.Name())
	if err != nil {
		return kubernetes.Backend{}, err
	}
	return kubernetes.FindBackend(ctx, secrets, query, time.Now())
}
