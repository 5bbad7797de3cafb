package bmc

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Power carries out an operator's request. A host without a BMC can only be powered on, with Wake-on-LAN.
func (m *Manager) Power(
	ctx context.Context, by store.Actor, ref string, want *api.PowerRequest,
) (*api.PowerResult, error) {
	if !slices.Contains([]api.Power{api.PowerOn, api.PowerOff, api.PowerReset}, want.Action) {
		return nil, api.Invalid.Errorf("cannot switch power: unknown action %q; want on, off or reset", want.Action)
	}
	out := &api.PowerResult{}
	registered := false
	precheck := func(tx *store.Tx, h *api.Host) ([]api.Blocker, error) {
		out.Blockers = m.Blockers(tx, h, want.Action)
		if want.DryRun {
			return nil, nil
		}
		return out.Blockers, api.Refusal(verb(want.Action), h.Name, out.Blockers, want.Force)
	}
	err := m.config.Store.View(ctx, func(tx *store.Tx) (err error) {
		out.Host, err = store.FindHost(tx, ref)
		if err == nil {
			registered = Of(tx, out.Host.ID) != nil
			_, err = precheck(tx, out.Host)
		}
		return err
	})
	switch {
	case err != nil || want.DryRun:
		return out, err
	case !registered:
		return out, api.Conflict.Wrap(m.wake(ctx, by, out.Host))
	}
	out.Power = want.Action
	if want.Action == api.PowerReset {
		out.Power = api.PowerOn
	}
	a := action{power: want.Action, by: by, manual: true, commit: precheck}
	return out, api.Conflict.Wrap(m.perform(ctx, out.Host.ID, a))
}

// Blockers returns the reasons to refuse an operator's power action.
func (m *Manager) Blockers(tx *store.Tx, h *api.Host, p api.Power) (out []api.Blocker) {
	switch self := h.ID == m.config.Self; {
	case p == api.PowerOn:
		return nil
	case Of(tx, h.ID) == nil:
		return []api.Blocker{{Reason: unregistered(h), Final: true}}
	case self && p == api.PowerReset:
		return []api.Blocker{{Final: true, Reason: "it is the active controller, and could not power itself on; " +
			"run roost site handover first"}}
	case self:
		out = []api.Blocker{{Reason: "it is the active controller, and cannot confirm its own power-off"}}
	}
	return append(out, m.config.Blockers(tx, h, func(o *api.Host) bool { return wasCut(Of(tx, o.ID), o) })...)
}

// NetworkBoot is a reset into one boot from the network.
type NetworkBoot struct {
	Host string // host ID
	By   store.Actor
	// Commit runs in the transaction that precedes the power-off. It returns the blockers that were overridden.
	Commit func(*store.Tx, *api.Host) ([]api.Blocker, error)
	Off    func() // called once the host is off
}

// BootFromNetwork resets a host into one UEFI boot from the network.
func (m *Manager) BootFromNetwork(ctx context.Context, b NetworkBoot) error {
	return api.Conflict.Wrap(m.perform(ctx, b.Host, action{
		power: api.PowerReset, by: b.By, manual: true, network: true, commit: b.Commit, off: b.Off,
	}))
}
