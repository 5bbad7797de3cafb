package host

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

const lastSeenInterval = 30 * time.Second // LastSeen in the store lags by at most this much

// Report stores a host's report and returns its desired state.
func (m *Manager) Report(ctx context.Context, id string, report *api.Report) (*api.Orders, error) {
	if report.Schema != 1 {
		return nil, api.Invalid.Errorf("cannot accept report: unknown schema %d", report.Schema)
	}
	api.AddCodes(report)
	var h *api.Host
	var config *spec.Config
	var peers []api.Peer
	var placement *api.Placement
	var shutdown *api.SiteShutdown
	var now time.Time
	var changed bool
	var waitsFor string
	var rate int64
	var releaseKeys []*api.ReleaseKey
	// Most reports change nothing, so a write transaction is opened only if needed.
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error {
		h = store.Hosts().Peek(tx, id)
		if h != nil {
			report = degradeIfWaiting(tx, h, report)
			changed = observeReport(tx, h, report) != nil || report.Inventory != nil
			peers = m.ring.successors(tx, id, m.config.Now())
		}
		config = store.Configs().Peek(tx, id)
		placement = store.Placement(tx)
		shutdown = tx.Shutdown()
		now = tx.Now()
		releaseKeys = store.ReleaseKeys().Scan(tx)
		if revisions := store.SiteRevisions().Scan(tx); len(revisions) > 0 { // unlike Last, Scan fills the cache
			rate, _ = revisions[len(revisions)-1].Config.UpdateRate() // validated when it was stored
		}
		if h != nil && config != nil && config.Revision != report.Config {
			waitsFor = networkBlocker(tx, m.turns.hosts(tx, config, m.config.Active, m.config.Now()), h, config)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, api.Gone.Errorf("cannot accept report: host %s is no longer part of this site", id)
	}
	if err := checkApproval(h, report); err != nil {
		return nil, err
	}
	if err := m.admit(h, report); err != nil {
		return nil, err
	}
	// Before storing the host, or Ensure could find a host in service that never reported.
	m.markSeen(id, report.Vitals)
	if changed {
		before := h
		h, err = m.store(ctx, id, report)
		if err != nil {
			return nil, err
		}
		m.logFailedInstallation(before, h)
	}
	out := orders(h, config, report, sleep.AlignToSecond(m.config.Now(), m.config.Interval))
	orderShutdown(out, shutdown, h, now)
	orderOutage(out, shutdown, h, m.config.UPS, now)
	out.Peers = peers
	out.NetworkAfter = waitsFor
	out.UpdateRate = rate
	for _, k := range releaseKeys {
		if k.State == api.KeyRevoked || now.Before(k.Expires) {
			out.ReleaseKeys = append(out.ReleaseKeys, k)
		}
	}
	if placement.Revision != 0 && placement.Revision != report.Placement {
		out.Placement = placement
	}
	return out, nil
}

// logFailedInstallation logs each new reason for which a host cannot install itself. While a seed installs the first
// controller, its log is all that the operator sees.
func (m *Manager) logFailedInstallation(before, h *api.Host) {
	if h.InstallationFailed() && (!before.InstallationFailed() || before.Reason != h.Reason) {
		m.config.Log.Warn("cannot install the machine", "host", h.Name, "error", h.Reason)
	}
}

// checkApproval refuses the report of an installer whose approval was replaced, which makes it fetch the new one.
func checkApproval(h *api.Host, r *api.Report) error {
	if r.Approved.IsZero() || h.Approval == nil || r.Approved.Equal(h.Approval.Time) {
		return nil
	}
	return api.Gone.Errorf("cannot continue the installation of host %s: it was approved again", h.Name)
}

func (m *Manager) store(ctx context.Context, id string, report *api.Report) (h *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		h = store.Hosts().Get(tx, id)
		if h == nil {
			return api.Gone.Errorf("cannot accept report: host %s is no longer part of this site", id)
		}
		if err := checkApproval(h, report); err != nil {
			return err
		}
		before := h.Phase
		hadRolledBack := h.RolledBack != 0
		next := observeReport(tx, h, report)
		if next != nil {
			h = next
		}
		if next != nil || report.Inventory != nil {
			store.Observe(tx, h, report.Inventory)
		}
		if h.Phase != before {
			tx.Audit(store.Actor{Name: "host/" + id}, "enter phase "+string(h.Phase), "host/"+id, "")
		}
		if h.RolledBack != 0 && !hadRolledBack { // the alarm follows only after minutes
			tx.Audit(store.Actor{Name: "host/" + id}, "roll back network", "host/"+id, h.ConfigError)
		}
		return nil
	})
	return h, err
}

func (m *Manager) change(
	ctx context.Context, by store.Actor, ref, action string, f func(*store.Tx, *api.Host) error,
) (h *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		h, err = store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		if err := f(tx, h); err != nil {
			return err
		}
		store.Observe(tx, h, nil)
		tx.Audit(by, action, "host/"+h.ID, "name "+h.Name)
		return nil
	})
	return h, err
}
