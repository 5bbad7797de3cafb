package bmc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// standbyCheck is the result of a standby controller's check of one BMC.
type standbyCheck struct {
	next     time.Time
	problem  string
	refusals int // consecutive refused logins
}

// CheckStandby tests once a day that this controller could use each BMC after a failover. A call checks only a few, and
// none that the active controller cannot use either.
func (m *Manager) CheckStandby(ctx context.Context, active bool) error {
	m.mu.Lock()
	before := m.standby
	m.mu.Unlock()
	checks := map[string]standbyCheck{}
	var due []*target
	if !active {
		err := m.config.Store.LocalView(ctx, func(tx *store.Tx) error {
			for _, b := range records().Scan(tx) {
				if b.State != api.BMCOK {
					continue
				}
				checks[b.ID] = before[b.ID]
				if tx.Now().Before(before[b.ID].next) || len(due) == parallelism {
					continue
				}
				if h := store.Hosts().Peek(tx, b.Host); h != nil {
					due = append(due, targetOf(tx, h))
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	results := make([]standbyCheck, len(due))
	var group sync.WaitGroup
	for i, t := range due {
		group.Go(func() { results[i] = m.checkAccess(ctx, t, before[t.bmc.ID].refusals) })
	}
	group.Wait()
	for i, t := range due {
		checks[t.bmc.ID] = results[i]
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.standby = checks
	return nil
}

func (m *Manager) checkAccess(ctx context.Context, t *target, refusals int) standbyCheck {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	d, _, err := m.probe(ctx, t)
	if err == nil {
		d.close()
		return standbyCheck{next: t.now.Add(24 * time.Hour)}
	}
	refusals++
	if stateOf(err) != api.BMCDenied {
		refusals = 0
	}
	return standbyCheck{
		next: t.now.Add(max(5*time.Minute, loginPause(refusals))), refusals: refusals,
		problem: "cannot use the BMC of " + t.host.Name + ": " + describe(err),
	}
}

// StandbyConditions returns the failures of [Manager.CheckStandby] as a condition of this controller.
func (m *Manager) StandbyConditions(id, name string) []api.Condition {
	m.mu.Lock()
	defer m.mu.Unlock()
	var problems []string
	for _, check := range m.standby {
		if check.problem != "" {
			problems = append(problems, check.problem)
		}
	}
	if len(problems) == 0 {
		return nil
	}
	text := slices.Min(problems)
	if len(problems) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(problems)-1)
	}
	return []api.Condition{condition("bmc-check-failed", &api.Host{ID: id, Name: name}, "", text)}
}
