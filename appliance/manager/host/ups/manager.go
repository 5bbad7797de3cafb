package ups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Manager is the site's side of the UPS. It stores no state, so any controller continues after a failover.
type Manager struct {
	Store    *store.Store
	Host     string // host ID of this controller
	Root     string // root directory of its [Agent]
	ShutDown func(context.Context, store.Actor, *api.SiteShutdownRequest) (*api.SiteShutdown, error)

	reported []api.Condition // conditions that were last reconciled
	current  bool            // the store has them
}

// TakeOver is called when this controller becomes active.
func (m *Manager) TakeOver() { m.current = false }

// Reading returns this controller's own reading, for the agents of all hosts.
func (m *Manager) Reading() *api.UPSStatus { return new(readView(m.Root).Own) }

// Status returns the state of the UPS, or nil if the site has none.
func (m *Manager) Status(tx *store.Tx) *api.UPSStatus {
	if m.config(tx).UPS == nil {
		return nil
	}
	return new(SiteReading(m.Root))
}

func (m *Manager) config(tx *store.Tx) *spec.Config {
	if c := store.Configs().Peek(tx, m.Host); c != nil {
		return c
	}
	return &spec.Config{}
}

// Ensure requests the shutdown of the site when it is due, and reconciles the alarms.
func (m *Manager) Ensure(ctx context.Context) error {
	var c *spec.Config
	var shutdown *api.SiteShutdown
	var now time.Time
	err := m.Store.LeaseView(ctx, func(tx *store.Tx) error {
		c = m.config(tx)
		shutdown = tx.Shutdown()
		now = tx.Now()
		return nil
	})
	if err != nil {
		return err
	}
	var conditions []api.Condition
	if c.UPS != nil {
		v := readView(m.Root)
		conditions = conditionsOf(v, c)
		if timeout := shutdownTimeout(c.UPS); needsRequest(v, shutdown, now.Add(timeout)) {
			request := &api.SiteShutdownRequest{TimeoutSeconds: int(timeout.Seconds()), Force: true}
			_, err = m.ShutDown(ctx, store.Actor{Name: api.UPSActor}, request)
		}
	}
	if m.current && slices.Equal(conditions, m.reported) {
		return err
	}
	_, alarmErr := m.Store.Update(ctx, func(tx *store.Tx) error {
		tx.Reconcile(api.UPSActor, "site", conditions)
		return nil
	})
	m.reported = conditions
	m.current = alarmErr == nil
	return errors.Join(err, alarmErr)
}

// needsRequest reports whether a shutdown must begin, or one that an operator has requested must end sooner.
func needsRequest(v view, shutdown *api.SiteShutdown, deadline time.Time) bool {
	return v.Due && (shutdown == nil || shutdown.Deadline.After(deadline))
}

// conditionsOf returns the current faults. Their texts have no measurements, each of which would be a write.
func conditionsOf(v view, c *spec.Config) (list []api.Condition) {
	add := func(kind string, worse bool, text string) {
		k, _ := catalogue.Of(c.Alarms, kind)
		severity := k.Severity
		if worse && k.Worse != nil {
			severity = k.Worse.Severity
		}
		list = append(list, api.Condition{
			Kind: kind, Entity: "site", Severity: api.Severity(severity), Text: text, Next: k.Remedy[0].Run,
		})
	}
	u := v.Site
	switch {
	case u.Source == api.OnBattery && isLow(u, c.UPS):
		add("ups-on-battery", true, "the mains have failed, and the battery is down to its reserve")
	case u.Source == api.OnBattery:
		add("ups-on-battery", false, "the mains have failed")
	case v.WasOnBattery:
		add("ups-on-battery", true, "the UPS was on battery when contact was lost")
	}
	switch {
	case !hasContact(u):
		add("ups-unreachable", false, "the UPS cannot be read: "+u.Error)
	case u.Worn:
		add("ups-battery-worn", false, "the UPS asks for a new battery")
	case u.Source == api.OnMains && isFull(u) && isLow(u, c.UPS):
		add("ups-battery-worn", false, fmt.Sprintf("the full battery lasts no longer than the reserve of %s",
			catalogue.Duration(c.UPS.ReserveTime())))
	}
	if v.Waiting != "" {
		add("ups-recovering", false, "workloads wait after a power outage: "+v.Waiting)
	}
	return list
}
