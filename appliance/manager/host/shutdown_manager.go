package host

import (
	"cmp"
	"context"
	"reflect"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// ShutDownSite stops the workloads of all hosts, and then powers the hosts off. During a shutdown, a further request
// can only bring the deadline forward.
func (m *Manager) ShutDownSite(
	ctx context.Context, by store.Actor, want *api.SiteShutdownRequest,
) (out *api.SiteShutdown, err error) {
	least := int(api.MinShutdownTimeout.Seconds())
	most := int(api.MaxShutdownTimeout.Seconds())
	if n := want.TimeoutSeconds; n != 0 && (n < least || n > most) {
		return nil, api.Invalid.Errorf("cannot shut down the site in %d seconds: want %d to %d", n, least, most)
	}
	timeout := cmp.Or(time.Duration(want.TimeoutSeconds)*time.Second, api.DefaultShutdownTimeout)
	plan := func(tx *store.Tx) error {
		now := tx.Now()
		hosts := store.Hosts().Scan(tx)
		out = tx.Shutdown()
		if out == nil || hasExpired(out, now) || hasRestarted(out, hosts) {
			out = &api.SiteShutdown{
				By: by.Name, Time: now, Deadline: now.Add(timeout), Stage: api.StopWorkloads, Since: now,
			}
			out.Hosts, out.Blockers = planShutdown(siteState{hosts: hosts, votes: store.Votes().Scan(tx)})
		}
		return nil
	}
	if want.DryRun {
		err = m.config.Store.View(ctx, plan)
		return out, err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if err := cmp.Or(plan(tx), refuseShutdown(out.Blockers, want.Force)); err != nil {
			return err
		}
		if out.ID == "" {
			out.ID = tx.NextID()
		}
		if deadline := tx.Now().Add(timeout); deadline.Before(out.Deadline) {
			out.Deadline = deadline
		}
		tx.SetShutdown(out)
		detail := "timeout " + timeout.String()
		if overridden := out.Blockers[:len(out.Blockers)-1]; len(overridden) > 0 { // the last demands a confirmation
			detail += ", although " + api.Reasons(overridden)
		}
		tx.Audit(by, "shut down site", "site", detail)
		return nil
	})
	return out, err
}

func refuseShutdown(blockers []api.Blocker, force bool) error {
	problem := api.Conflict.Errorf("cannot shut down the site: %s", api.Reasons(blockers))
	switch {
	case blockers[len(blockers)-1].Final:
		problem.Hint = "roost host list shows the hosts"
	case force:
		return nil
	default:
		problem.Hint = "roost site shutdown --dry-run shows what stops; --force confirms it"
	}
	return problem
}

// advanceShutdown moves a shutdown of the site to its next stage, or ends it.
func (m *Manager) advanceShutdown(ctx context.Context) error {
	busy := false
	err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error { busy = tx.Shutdown() != nil; return nil })
	if err != nil || !busy {
		return err
	}
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		s := tx.Shutdown()
		by := store.Actor{Name: "manager/host"}
		if s == nil {
			return nil
		}
		switch next, late := stepShutdown(s, store.Hosts().Scan(tx), tx.Now()); next {
		case s.Stage:
		case "":
			tx.SetShutdown(nil)
			tx.Audit(by, "end shutdown of site", "site", "in stage "+string(s.Stage))
		default:
			s.Stage = next
			s.Since = tx.Now()
			tx.SetShutdown(s)
			detail := "stage " + string(next)
			if len(late) > 0 {
				detail += ", after a timeout for " + strings.Join(late, ", ")
			}
			tx.Audit(by, "continue shutdown of site", "site", detail)
		}
		return nil
	})
	return err
}

// observeReport is like [applyReport], and also applies a shutdown of the site.
func observeReport(tx *store.Tx, h *api.Host, r *api.Report) *api.Host {
	changed := applyReport(h, r, tx.Now())
	next := *cmp.Or(changed, h)
	request := shutdownRequest(tx.Shutdown(), &next, tx.Now())
	if reflect.DeepEqual(request, next.Restart) {
		return changed
	}
	next.Restart = request
	next.LastSeen = tx.Now()
	return &next
}
