package forwarding

import (
	"context"
	"fmt"
	"maps"
	"time"

	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
	"roost/appliance/tunnel"
)

const (
	lookupLifetime  = 5 * time.Second  // time for which connections share a destination
	failureLifetime = time.Second      // time for which they share an error
	auditInterval   = 10 * time.Minute // time for which one audit record covers further connections
)

// maxLookups bounds the memory for a caller who tries many names. Further targets are audited for each connection.
const maxLookups = 1000

// Action returns the action of a kind of tunnel in the audit log.
func Action(kind tunnel.Kind) string {
	return map[tunnel.Kind]string{
		tunnel.VM: vm.ActionTunnel, tunnel.Service: "open tunnel to service", tunnel.BMC: "open tunnel to BMC",
		tunnel.OpenStack: "open tunnel to OpenStack",
	}[kind]
}

// lookup is the last resolution of one operator's target.
type lookup struct {
	used time.Time // time of the last request

	lock        chan struct{} // unlike a mutex, it has a cancelable wait; guards the fields below
	destination *destination
	err         error
	expires     time.Time
	record      string // subject and detail of the last audit record
	recorded    time.Time
}

// lookUp returns the destination of a request, once the audit log has it.
func (m *Manager) lookUp(ctx context.Context, r Request) (*destination, error) {
	l := m.lookupOf(r)
	select {
	case l.lock <- struct{}{}:
		defer func() { <-l.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if left := l.expires.Sub(m.config.Now()); 0 < left && left <= lookupLifetime {
		return l.destination, l.err
	}
	d, err := m.resolve(ctx, r)
	if err == nil {
		err = m.audit(ctx, r, l, d)
	}
	if ctx.Err() != nil { // the error is only this request's
		return nil, ctx.Err()
	}
	lifetime := lookupLifetime
	if err != nil {
		lifetime = failureLifetime
	}
	l.destination = d
	l.err = err
	l.expires = m.config.Now().Add(lifetime)
	return d, err
}

// lookupOf returns the lookup for a request, and removes those that no longer cover anything.
func (m *Manager) lookupOf(r Request) *lookup {
	now := m.config.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.lookups, func(_ Request, l *lookup) bool { return now.Sub(l.used).Abs() >= auditInterval })
	l := m.lookups[r]
	if l == nil {
		l = &lookup{lock: make(chan struct{}, 1)}
		if len(m.lookups) < maxLookups {
			m.lookups[r] = l
		}
	}
	l.used = now
	return l
}

// audit records a destination, unless a recent record has the same one.
func (m *Manager) audit(ctx context.Context, r Request, l *lookup, d *destination) error {
	now := m.config.Now()
	detail := d.describe()
	record := d.subject + " " + detail
	if l.record == record && now.Sub(l.recorded).Abs() < auditInterval {
		return nil
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		tx.AuditAccess(r.By, Action(r.Target.Kind), d.subject, detail)
		return nil
	})
	if err != nil {
		return fmt.Errorf("cannot audit the tunnel: %w", err)
	}
	l.record = record
	l.recorded = now
	return nil
}
