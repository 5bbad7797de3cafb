package software

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Pause prevents further hosts from starting. Hosts that have already started finish.
func (m *Manager) Pause(ctx context.Context, by store.Actor, id string) (*api.Update, error) {
	return m.change(ctx, by, id, "pause update", func(_ *store.Tx, u *api.Update) error {
		if u.State != api.Running {
			return api.Conflict.Errorf("cannot pause update %s: it is %s", u.ID, u.State)
		}
		u.State = api.Paused
		u.PausedBy = by.Name
		u.SetReason("", "requested by "+by.Name)
		u.WaitsFor = ""
		return nil
	})
}

// Resume continues a paused update. It retries a failed host if the failure was cleared, and skips it otherwise.
// After a fault, it accepts the alarms and restarts of the canaries so far, and their soak begins again.
func (m *Manager) Resume(ctx context.Context, by store.Actor, id string) (*api.Update, error) {
	return m.change(ctx, by, id, "resume update", func(tx *store.Tx, u *api.Update) error {
		if u.State != api.Paused {
			return api.Conflict.Errorf("cannot resume update %s: it is %s", u.ID, u.State)
		}
		for i := range u.Hosts {
			hu := &u.Hosts[i]
			if hu.State != failed {
				continue
			}
			hu.State = waiting
			if h := store.Hosts().Get(tx, hu.Host); h == nil || slices.Contains(refusals(h), u.Release.Digest) {
				hu.State = skipped
			}
		}
		if u.PausedBy == "" {
			restartSoak(u, readSite(tx, u))
		}
		u.State = api.Running
		u.PausedBy = ""
		u.SetReason("", "")
		return nil
	})
}

// Continue lets an update proceed despite alarms of the given kinds. A paused update stays paused.
func (m *Manager) Continue(
	ctx context.Context, by store.Actor, id string, want *api.AlarmOverride,
) (*api.Update, error) {
	if err := checkDespite(want.Kinds); err != nil {
		return nil, err
	}
	if len(want.Kinds) == 0 {
		return nil, api.Invalid.Errorf("cannot continue update %s: want at least one alarm kind", id)
	}
	action := "continue update despite " + strings.Join(want.Kinds, ", ")
	return m.change(ctx, by, id, action, func(tx *store.Tx, u *api.Update) error {
		if u.State == api.Done {
			return api.Conflict.Errorf("cannot continue update %s: it is %s", u.ID, u.State)
		}
		u.Despite = slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.Despite, want.Kinds))))
		return nil
	})
}

// Skip lets an update proceed outside the window, or without the rest of its soak. A paused update stays paused.
func (m *Manager) Skip(ctx context.Context, by store.Actor, id string, want *api.SkipRequest) (*api.Update, error) {
	var waits []string
	if want.Window {
		waits = append(waits, api.WaitsForWindow)
	}
	if want.Soak {
		waits = append(waits, api.WaitsForSoak)
	}
	if len(waits) == 0 {
		return nil, api.Invalid.Errorf("cannot continue update %s: want window or soak", id)
	}
	action := "continue update without " + strings.Join(waits, " and ")
	return m.change(ctx, by, id, action, func(_ *store.Tx, u *api.Update) error {
		switch {
		case u.State == api.Done:
			return api.Conflict.Errorf("cannot continue update %s: it is %s", u.ID, u.State)
		case want.Soak && u.Canary == 0:
			return api.Conflict.Errorf("cannot skip the soak of update %s: it has no canaries", u.ID)
		case slices.Contains(waits, u.WaitsFor):
			u.WaitsFor = ""
			u.SetReason("", "")
		}
		u.Now = u.Now || want.Window
		u.Soaked = u.Soaked || want.Soak
		return nil
	})
}

// Abort ends an update. A host that has begun completes its update, unless its restart is blocked (see [Agent.Apply]).
// The others keep their current release.
func (m *Manager) Abort(ctx context.Context, by store.Actor, id string) (*api.Update, error) {
	return m.change(ctx, by, id, "abort update", func(tx *store.Tx, u *api.Update) error {
		if u.State == api.Done {
			return api.Conflict.Errorf("cannot abort update %s: it is done", u.ID)
		}
		abort(tx, by, u)
		return nil
	})
}

func abort(tx *store.Tx, by store.Actor, u *api.Update) {
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		if hu.State == waiting {
			hu.State = skipped
			hu.Finished = tx.Now()
		}
	}
	result := abortSummary(u)
	for i := range u.Hosts {
		hu := &u.Hosts[i]
		if hu.State != running {
			continue
		}
		hu.State = skipped // release 0.4 expects no running host in an update that is done
		hu.Finished = tx.Now()
		if h := store.Hosts().Get(tx, hu.Host); h != nil {
			if u.Undoes == "" && h.Software.Attempted == h.Software.Attempt && advances(h.Software.Phase) {
				hu.Phase = h.Software.Phase
				hu.Note = "it had begun before the abort; see roost host show " + h.Name
			}
			store.SetTarget(tx, h.ID, released(h, u))
			if runs(h, u) && u.Undoes == "" {
				hu.Note = "it already runs the release; to leave it, run roost host rollback " + h.Name
			}
		}
	}
	u.PausedBy = ""
	u.WaitsFor = ""
	u.State = api.Done
	u.Finished = tx.Now()
	u.SetReason(api.CodeAborted, "aborted by "+by.Name+": "+result) // frozen: release 0.4 matches the prefix
}

// abortSummary is like [summary], and also has the hosts that are in progress.
func abortSummary(u *api.Update) string {
	n := count(u, running)
	if n == 0 {
		return summary(u)
	}
	work := "update unless its restart is blocked"
	if u.Undoes != "" {
		work = "rollback"
	}
	text := fmt.Sprintf("%s, %d in progress; a host that has begun completes its %s", summary(u), n, work)
	return strings.TrimPrefix(text, ", ")
}

// advances reports whether a host in this phase is on its way to a new release.
func advances(phase api.UpdatePhase) bool { return phase.Busy() && !phase.RollingBack() }

// completingHosts returns the hosts that had begun an update when it was aborted, and are still on their way to its
// release. Once there is a later update, the phase of a host may belong to that.
func completingHosts(tx *store.Tx, u *api.Update) (names []string) {
	if u.ReasonCode != api.CodeAborted || store.Updates().Last(tx).ID != u.ID {
		return nil
	}
	for _, hu := range u.Hosts {
		if hu.State != skipped || hu.Failure != nil || !advances(hu.Phase) {
			continue
		}
		if h := store.Hosts().Get(tx, hu.Host); h != nil && advances(h.Software.Phase) {
			names = append(names, hu.Name)
		}
	}
	return names
}

func (m *Manager) change(
	ctx context.Context, by store.Actor, id, action string, f func(*store.Tx, *api.Update) error,
) (u *api.Update, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		u, err = Find(tx, id)
		if err != nil {
			return err
		}
		if err := f(tx, u); err != nil {
			return err
		}
		store.Updates().Put(tx, u)
		tx.Audit(by, action, "update/"+u.ID, u.Reason)
		if u.State != api.Done {
			forecast(u, readSite(tx, u))
		}
		return nil
	})
	return u, err
}
