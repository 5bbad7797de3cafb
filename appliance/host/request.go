package host

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const coarse = 30 * time.Second // LastSeen in the store lags by at most this much

// Report stores a host's report and returns the state that the site wants.
func (m *Manager) Report(ctx context.Context, id string, report *api.Report) (*api.Orders, error) {
	if report.Schema != 1 {
		return nil, api.Invalid.Errorf("cannot accept report: unknown schema %d", report.Schema)
	}
	var h *api.Host
	var config *spec.Config
	var near []api.Peer
	var news bool
	// Most reports change nothing, so a transaction to write is opened only if needed.
	err := m.config.Store.Recent(ctx, func(tx *store.Tx) error {
		if h = store.Hosts().Peek(tx, id); h != nil {
			report = excuse(tx, h, report)
			news = absorb(h, report, tx.Now()) != nil || report.Inventory != nil
			near = m.ring.near(tx, id, m.config.Now())
		}
		config = store.Configs().Peek(tx, id)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, api.Gone.Errorf("cannot accept report: host %s is no longer part of this site", id)
	}
	if err := m.admit(h, report); err != nil {
		return nil, err
	}
	m.hear(id, report.Vitals) // before the host is stored, or Ensure could find a host in service that never reported
	if news {
		if h, err = m.store(ctx, id, report); err != nil {
			return nil, err
		}
	}
	out := orders(h, config, report, store.Gather(m.config.Now(), m.config.Beat))
	out.Peers = near
	return out, nil
}

func (m *Manager) store(ctx context.Context, id string, report *api.Report) (h *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if h = store.Hosts().Get(tx, id); h == nil {
			return api.Gone.Errorf("cannot accept report: host %s is no longer part of this site", id)
		}
		before := h.Phase
		next := absorb(h, report, tx.Now())
		if next != nil {
			h = next
		}
		if next != nil || report.Inventory != nil {
			store.Observe(tx, h, report.Inventory)
		}
		if h.Phase != before {
			tx.Audit(store.Actor{Name: "host/" + id}, "enter phase "+string(h.Phase), "host/"+id, "")
		}
		return nil
	})
	return h, err
}

func (m *Manager) change(
	ctx context.Context, by store.Actor, ref, action string, f func(*store.Tx, *api.Host) error,
) (h *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if h, err = store.FindHost(tx, ref); err != nil {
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
