package encryption

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images"
	"roost/updater/luks"
)

// maintain brings the header of an encrypted partition and the site's copy of the keys up to date.
func (a *Agent) maintain(ctx context.Context) error {
	if len(a.state.Keys) == 0 {
		return errNoKey
	}
	r := releases{running: a.Running, settled: a.Settled(), fallback: a.Fallback()}
	forms, err := a.Settings()
	if err != nil {
		return err
	}
	settings, credentials := a.choose(forms)
	// A restore of the site may have lost the keys, so they are stored again each hour.
	o := a.orders.Load()
	inputs := fmt.Sprint(steady(a.Machine, r), r.settled, string(settings), credentials, o, time.Now().Hour())
	if inputs == a.applied && len(a.state.Keys) == 1 {
		return nil
	}
	h, err := a.Volume.Header(ctx)
	if err != nil {
		return err
	}
	a.percent = h.Percent
	if h.Converting {
		return a.Convert(ctx)
	}
	clearKey, err := a.Volume.ClearKey()
	for _, step := range []struct {
		when bool
		run  func() error
	}{
		{h.Clear, func() error { return a.Volume.AddKey(ctx, clearKey, a.state.Keys[0]) }},
		{h.Restarts > 0, func() error { return a.Volume.SetRestarts(ctx, 0) }},
		{true, func() error { return a.writeRecord(ctx, settings, h.Record == nil) }},
		{true, func() error { a.credentials = credentials; return nil }},
		{true, func() error { return a.reconcileSlots(ctx, r) }},
		{a.phase == api.Encrypting, func() error { return a.finishConversion(ctx, h, r) }},
		{len(a.state.Keys) > 1, func() error { return a.replaceKey(ctx, settings) }},
		{o != nil, func() error { return a.storeKeys(ctx) }},
	} {
		if err == nil && step.when {
			err = step.run()
		}
	}
	if err == nil {
		a.applied = inputs
	}
	return err
}

// writeRecord writes the record if its content has changed. Its bytes always do, because encryption is randomized.
func (a *Agent) writeRecord(ctx context.Context, settings json.RawMessage, missing bool) error {
	content := images.DigestOf(fmt.Append(nil, a.state.Keys, string(settings), a.Machine.PCRs))
	if content == a.state.Recorded && !missing {
		return nil
	}
	record, err := a.state.record(a.Name, a.Root, settings, a.Machine.PCRs)
	if err == nil {
		err = a.Volume.SetRecord(ctx, record)
	}
	if err != nil {
		return err
	}
	return a.save(func(s *state) { s.Recorded = content })
}

// finishConversion removes the clear key, once the host can boot without it.
func (a *Agent) finishConversion(ctx context.Context, h *luks.Header, r releases) error {
	if len(steady(a.Machine, r)) == 0 {
		return fmt.Errorf("cannot complete the encryption: %s", a.conversionBlocker())
	}
	if !r.settled {
		return nil
	}
	if a.state.BridgeBoot == a.Machine.Boot {
		if err := a.enroll(ctx, bridges(a.state.Slots, a.Running), a.state.BridgeReason); err != nil {
			return err
		}
	}
	if h.Clear {
		if err := a.Volume.RemoveClearKey(ctx, a.state.Keys[0]); err != nil {
			return err
		}
	}
	if err := a.Files.Remove(luks.RequestFile); err != nil {
		return err
	}
	a.Log.Info("the state partition is encrypted")
	a.phase = api.Encrypted
	return nil
}

// replaceKey replaces the first recovery key with the second. The record and the site have both meanwhile.
func (a *Agent) replaceKey(ctx context.Context, settings json.RawMessage) error {
	old := a.state.Keys[0]
	next := a.state.Keys[1]
	if err := a.storeKeys(ctx); err != nil {
		return err
	}
	if err := a.Volume.AddKey(ctx, old, next); err != nil {
		return err
	}
	if err := a.Volume.RemoveKey(ctx, old); err != nil {
		return err
	}
	if err := a.save(func(s *state) { s.Keys = []string{next} }); err != nil {
		return err
	}
	return a.writeRecord(ctx, settings, false)
}

// reconcileSlots enrolls the steady bindings, and then wipes the slots that no boot needs.
func (a *Agent) reconcileSlots(ctx context.Context, r releases) error {
	if err := a.enroll(ctx, steady(a.Machine, r), ""); err != nil {
		return err
	}
	obsolete := func(s slot) bool { return !needed(s, a.Machine, r) }
	if !slices.ContainsFunc(a.state.Slots, obsolete) {
		return nil
	}
	return a.prune(ctx, obsolete)
}

// prune wipes the obsolete slots, and those that a power cut has left without a record.
func (a *Agent) prune(ctx context.Context, obsolete func(slot) bool) error {
	h, err := a.Volume.Header(ctx)
	if err != nil {
		return err
	}
	var kept []slot
	var others []luks.Slot
	for _, have := range h.Slots {
		i := slices.IndexFunc(a.state.Slots, func(s slot) bool { return s.ID == have.ID })
		if i >= 0 && !obsolete(a.state.Slots[i]) {
			kept = append(kept, a.state.Slots[i])
		} else {
			others = append(others, have)
		}
	}
	err = a.save(func(s *state) { s.Slots = kept }) // first, because a half-wiped slot must not count
	for _, s := range others {
		if err == nil {
			err = a.Volume.Wipe(ctx, s)
		}
	}
	return err
}

// enroll gives each binding a slot. With a reason, the slots are for the next boot, and remain at least until then.
//
// After a recovery, the slots may be those of another TPM, and systemd-cryptenroll would not replace them. They remain
// while nothing can be enrolled, because turning Secure Boot on again makes them work.
func (a *Agent) enroll(ctx context.Context, bindings []luks.Binding, reason string) error {
	if len(bindings) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := a.prune(ctx, func(s slot) bool { return a.Machine.Recovered && s.Created != a.Machine.Boot })
	for _, b := range bindings {
		if err == nil {
			err = a.enrollOne(ctx, b, reason)
		}
	}
	return err
}

func (a *Agent) enrollOne(ctx context.Context, b luks.Binding, reason string) error {
	i := slices.IndexFunc(a.state.Slots, func(s slot) bool { return s.Binding == b })
	var created luks.Slot
	if i < 0 {
		err := errNoKey
		for _, key := range a.state.Keys { // during a replacement, either may be invalid
			if err != nil {
				created, err = a.Volume.Enroll(ctx, key, b)
			}
		}
		if err != nil {
			return fmt.Errorf("cannot seal a key to the TPM: %w", err)
		}
		a.Log.Info("sealed a key of the state partition to the TPM", "bridge", b.IsBridge())
	}
	return a.save(func(s *state) {
		if i < 0 {
			i = len(s.Slots)
			s.Slots = append(s.Slots, slot{ID: created.ID, Binding: b, Created: a.Machine.Boot})
		}
		if reason != "" {
			s.Slots[i].Boot = a.Machine.Boot
			s.Slots[i].Reason = reason
		}
	})
}
