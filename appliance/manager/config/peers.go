package config

import (
	"context"
	"net/netip"

	"roost/appliance/api"
	"roost/appliance/store"
)

// sshPort is open on workers, too. A trial only connects to it, to learn the segment size.
const sshPort = 22

// Peers returns the endpoints against which a host verifies a new network: one for each address of the other hosts that
// are in service and online.
func (m *Manager) Peers(ctx context.Context, host string) (*api.List[string], error) {
	out := &api.List[string]{Items: []string{}}
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.ID == host || h.Phase != api.InService || h.Availability == api.Offline {
				continue
			}
			for _, address := range parseAddresses(h.Addresses) {
				out.Items = append(out.Items, netip.AddrPortFrom(address, sshPort).String())
			}
		}
		out.Revision = tx.Revision()
		return nil
	})
	return out, err
}
