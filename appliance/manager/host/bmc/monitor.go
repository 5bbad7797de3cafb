package bmc

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	pollInterval = 2 * time.Minute
	pollTimeout  = 90 * time.Second
	parallelism  = 16 // BMCs that are polled at the same time
)

// Run polls all BMCs until ctx ends. It runs on the active controller.
func (m *Manager) Run(ctx context.Context) error {
	var polls errgroup.Group
	polls.SetLimit(parallelism)
	for round := time.After(0); ; {
		var hosts []string
		select {
		case <-ctx.Done():
			return polls.Wait()
		case host := <-m.due:
			hosts = []string{host}
		case <-round:
			round = time.After(sleep.AlignToSecond(time.Now(), pollInterval))
			var err error
			hosts, err = m.prune(ctx)
			if err != nil && ctx.Err() == nil {
				m.config.Log.Warn("cannot list the BMCs; retrying", "error", err)
			}
		}
		for _, host := range hosts {
			polls.Go(func() error {
				if err := m.poll(ctx, host, false); err != nil && !api.NotFound.In(err) && ctx.Err() == nil {
					m.config.Log.Warn("cannot record the state of a BMC; retrying", "host", host, "error", err)
				}
				return nil
			})
		}
	}
}

// prune removes the records of forgotten hosts, and returns the IDs of the hosts that have a BMC.
func (m *Manager) prune(ctx context.Context) (hosts []string, err error) {
	var orphans []string
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		known := map[string]bool{}
		for _, h := range store.Hosts().Scan(tx) {
			known[h.ID] = true
		}
		hosts = records().IDs(tx)
		orphans = slices.DeleteFunc(slices.Concat(hosts, logs().IDs(tx)), func(id string) bool { return known[id] })
		m.mu.Lock()
		defer m.mu.Unlock()
		maps.DeleteFunc(m.hosts, func(id string, _ *hostState) bool { return !known[id] })
		return nil
	})
	if err != nil {
		return nil, err
	}
	return hosts, m.config.Store.Each(ctx, orphans, func(tx *store.Tx, id string) error {
		remove(tx, id)
		return nil
	})
}

// poll checks a BMC and reads its sensors. An action or a requested poll of the same host cancels it. It fails only if
// it cannot record the result, or if it was requested and is canceled.
func (m *Manager) poll(ctx context.Context, host string, requested bool) error {
	ctx, end := m.beginPoll(ctx, host, requested)
	defer end()
	t, err := m.find(ctx, host)
	if err == nil && t.bmc != nil && (requested || !t.lockedOut()) {
		err = m.inspect(ctx, t, requested)
	}
	switch {
	case ctx.Err() == nil:
		return err
	case requested:
		return api.Busy.Errorf("cannot check the BMC: another request uses it; try again")
	}
	return nil
}

// beginPoll returns the context of a poll, which has already ended if the BMC is in use.
func (m *Manager) beginPoll(ctx context.Context, host string, requested bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	s := m.state(host)
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(s.busy) > 0 || s.stopPoll != nil && !requested {
		cancel()
		return ctx, cancel
	}
	s.interrupt()
	s.stopPoll = &cancel
	return ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if s.stopPoll == &cancel {
			s.interrupt()
		}
	}
}

func (s *hostState) interrupt() {
	if s.stopPoll != nil {
		(*s.stopPoll)()
		s.stopPoll = nil
	}
}

func (m *Manager) inspect(ctx context.Context, t *target, requested bool) error {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	d, power, problem := m.probe(limited, t)
	if problem == nil {
		defer d.close()
	}
	err := m.update(ctx, func(tx *store.Tx) error {
		h, b := t.current(tx)
		if b == nil {
			return nil
		}
		next := observe(*b, h, power, problem, tx.Now())
		stale := tx.Now().Sub(b.Checked).Abs() >= time.Hour
		if requested && problem == nil {
			next.Failure = ""
		}
		b.Checked = next.Checked
		if next != *b || stale || requested {
			save(tx, h, next)
		}
		return ctx.Err() // an action may have changed the power since
	})
	if err != nil {
		return err
	}
	if problem != nil {
		m.setSensors(t.host.ID, &api.Sensors{Time: t.now, Problem: describe(problem)})
		return nil
	}
	reading, complete := read(limited, d)
	return m.update(ctx, func(tx *store.Tx) error {
		if h, b := t.current(tx); b != nil && ctx.Err() == nil {
			m.recordSensors(tx, h, b, reading, complete)
		}
		return nil
	})
}
