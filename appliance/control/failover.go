package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Audit actions for a change of the active controller. They also appear in the event log.
const (
	failover   = "failover"   // unplanned
	switchover = "switchover" // planned
)

// logFailover writes the failover or switchover event when this controller becomes active. It retries until ctx ends.
func (c *Control) logFailover(ctx context.Context) error {
	gap, lastReport := c.predecessor.take(time.Now())
	for {
		err := writeQuorumLost(ctx, c.store, lastReport)
		if err == nil {
			err = writeFailover(ctx, c.store, gap)
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		c.config.Log.Warn("cannot log the failover yet", "error", err)
		sleep.For(ctx, time.Second)
	}
}

// writeFailover writes the event of the current epoch once, unless the same controller was active before.
func writeFailover(ctx context.Context, s *store.Store, gap leaderGap) error {
	active, err := s.Active(ctx)
	if err != nil || active == nil || active.Previous == "" || active.Previous == active.Host {
		return err
	}
	members := s.Members(ctx)
	_, err = s.Update(ctx, func(tx *store.Tx) error {
		t := takeover{from: store.Hosts().Get(tx, active.Previous), gap: gap}
		if at := slices.IndexFunc(members, func(m store.Member) bool { return m.Name == active.Previous }); at >= 0 {
			t.member = &members[at]
			vote := store.Votes().Get(tx, active.Previous)
			t.moving = vote != nil && vote.Peer != t.member.URL
		}
		switch last := lastTakeover(tx); {
		case last == nil:
		case last.Epoch == active.Epoch:
			return nil
		case last.Action == handOver && last.Subject == "host/"+active.Host &&
			active.Since.Sub(last.Time).Abs() < time.Minute:
			t.requestedBy = strings.TrimPrefix(last.Actor, "operator/")
		}
		name := active.Previous
		if t.from != nil {
			name = t.from.Name
		}
		if u := store.Updates().Last(tx); u != nil && u.State == api.Running && u.WaitsFor == "" {
			t.updating = true
		}
		action, cause := t.cause()
		auditEpoch(tx, action, "host/"+active.Host, "took over from "+name+", "+cause, active.Epoch)
		return nil
	})
	return err
}

const handOver = "hand over site" // audit action of an operator's switchover request

// auditEpoch writes the event with which an epoch began.
func auditEpoch(tx *store.Tx, action, subject, detail string, epoch int64) {
	detail += fmt.Sprintf(" (epoch %d)", epoch) // frozen: release 0.4 matches the suffix
	tx.AuditEpoch(store.Actor{Name: "manager/site"}, action, subject, detail, epoch)
}

// lastTakeover returns the newest switchover request, switchover or failover in the recent audit log, or nil.
func lastTakeover(tx *store.Tx) *api.Record {
	for _, r := range store.Records().Before(tx, "", "", 100) {
		if r.Result == "ok" && slices.Contains([]string{handOver, failover, switchover}, r.Action) {
			return r
		}
	}
	return nil
}

// takeover holds the evidence for why the previous controller is no longer active.
type takeover struct {
	from        *api.Host     // nil: it was forgotten
	member      *store.Member // nil: it was removed from the store
	requestedBy string        // the operator who asked for a handover
	updating    bool          // an update is running
	moving      bool          // the controller was granted another address
	gap         leaderGap
}

func (t takeover) cause() (action, cause string) {
	switch {
	case t.from == nil || t.member == nil:
		return failover, "which is no longer a member"
	case t.requestedBy == rerouteActor:
		return switchover, "which lost its first network"
	case t.requestedBy != "":
		return switchover, "on request of " + t.requestedBy
	case t.from.Restart != nil && t.from.Restart.Off:
		return switchover, "which shuts down on request"
	case t.from.Restart != nil:
		return switchover, "which restarts on request"
	case t.from.Software.Rollback != "":
		return switchover, "which rolls back on request"
	case t.from.Software.Phase == api.UpdateArmed || t.updating && t.member.Reachable:
		return switchover, "for an update"
	case t.moving:
		return switchover, "which moves to another address"
	case !t.member.Reachable:
		return failover, "which stopped responding: it lost power or its network, or its control plane crashed or hung"
	case t.from.Lock != nil && t.from.Lock.Forget:
		return switchover, "which leaves the site on request"
	case t.gap == sinceStart:
		return failover, "after a restart, as after a power failure: no controller was active when this one started"
	case t.gap == longGap:
		return failover, "after the site was without quorum"
	}
	return failover, "which lost the leader election but responds: suspect a slow disk, overload or packet loss"
}
