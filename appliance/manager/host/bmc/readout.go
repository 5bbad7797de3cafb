package bmc

import (
	"cmp"
	"context"
	"errors"

	"roost/appliance/api"
	"roost/appliance/store"
)

// ReadPower asks the BMC of a host for its power state now, which is empty if the host has no usable BMC. It needs no
// quorum, and records nothing.
func (m *Manager) ReadPower(ctx context.Context, host string) (api.Power, error) {
	var t *target
	err := m.config.Store.LocalView(ctx, func(tx *store.Tx) error {
		if h := store.Hosts().Get(tx, host); h != nil && Of(tx, host).Usable() {
			t = targetOf(tx, h)
		}
		return nil
	})
	if err != nil || t == nil {
		return "", err
	}
	d, power, err := m.probe(ctx, t)
	if err != nil {
		return "", errors.New(describe(err))
	}
	d.close()
	return cmp.Or(power, api.PowerOn), nil // a host in a transition still has power
}
