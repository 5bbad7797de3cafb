package control

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// runDiagnosticLink connects this controller to the hub whenever it is without quorum, until ctx ends.
func (c *Control) runDiagnosticLink(ctx context.Context) error {
	return fleet.DiagnosticLink{
		Outage: c.recovery.Outage, Load: c.localMembership,
		Certificate: func() (*tls.Certificate, error) { return c.config.Authority.DiagnosticLink(time.Now()) },
		Connect:     func(ctx context.Context) (net.Conn, error) { return c.hub.diagnosticCalls.Dial(ctx, "", "") },
		Route:       func() link.Route { return hubRoute(c.config.egress) },
		Timing:      c.config.Fleet, Log: c.config.Log,
	}.Run(ctx)
}

// localMembership returns the membership and this controller's name from its own copy of the store. It returns nil if
// this controller was removed, retired or replaced. The hub refuses one that was cut off before it could store that.
func (c *Control) localMembership(ctx context.Context) (r *fleet.Record, name string, err error) {
	err = c.store.LocalView(ctx, func(tx *store.Tx) error {
		self := store.Hosts().Peek(tx, c.config.hostID())
		retired := slices.Contains(trust.Retired(tx), c.config.Authority.Fingerprint())
		if self != nil && !retired && !c.isReplaced(tx) {
			r = memberships().Get(tx, membershipKind)
			name = self.Name
		}
		return nil
	})
	return r, name, err
}
