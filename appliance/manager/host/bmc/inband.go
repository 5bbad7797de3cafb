package bmc

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Report receives the report of a host's agent, and waits up to wait for a request to it.
func (m *Manager) Report(
	ctx context.Context, host string, report *api.BMCReport, wait time.Duration,
) (*api.BMCOrders, error) {
	s := m.state(host)
	orders := &api.BMCOrders{}
	if report.Request != "" {
		select {
		case s.accounts <- report:
		default: // no request is open
		}
	}
	transact := m.config.Store.LeaseView
	if report.Sensors != nil {
		transact = m.update
	}
	err := transact(ctx, func(tx *store.Tx) error {
		orders.Monitor = Of(tx, host) == nil
		if h := store.Hosts().Peek(tx, host); h != nil && orders.Monitor && report.Sensors != nil {
			m.recordSensors(tx, h, &api.BMC{}, clean(report.Sensors), report.Sensors.Problem == "")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	select {
	case orders.Request = <-s.requests:
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return orders, nil
}

// requestAccount has a host create an account in band.
func (m *Manager) requestAccount(ctx context.Context, by store.Actor, h *api.Host) (*api.BMCAccess, error) {
	err := m.update(ctx, func(tx *store.Tx) error {
		if i := store.Inventories().Get(tx, h.ID); i == nil || i.BMC == "" {
			return errors.New("the host has no in-band interface to a BMC")
		} else if h.Phase != api.InService || h.Availability == api.Offline {
			return errors.New("the host is offline or not in service")
		}
		tx.Audit(by, "create BMC account", "host/"+h.ID, "name "+h.Name)
		return nil
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	s := m.state(h.ID)
	id := rand.Text()
	for requests := s.requests; ; {
		select {
		case requests <- id:
			requests = nil
		case answer := <-s.accounts:
			if answer.Request == id && answer.Access == nil {
				return nil, errors.New(answer.Problem)
			} else if answer.Request == id {
				return answer.Access, nil
			}
		case <-ctx.Done():
			return nil, errors.New("the host does not respond; its release may not support BMCs")
		}
	}
}
