package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const (
	observePause = 250 * time.Millisecond // between two passes
	maxWrites    = 32                     // records that one pass changes, so that its transaction stays small

	// The request of a new operation is among the last auditDepth entries of the audit log, within auditAge.
	auditDepth = 100
	auditAge   = 10 * time.Minute
)

// ErrUndecided is the result of an operation that is no longer in progress, but may return.
var ErrUndecided = errors.New("its result is not known yet")

// Machine describes the operations of a state machine that forgets them when they end, such as the placement.
type Machine struct {
	Kinds  []string // values of [api.Operation.Kind]
	Tables []string // kinds of the store's records that have its state

	// Current returns the operations that its state shows.
	Current func(*store.Tx) []Observation
	// Result returns the failure of an operation that Current has not returned for some time, nil if it is done, or
	// [ErrUndecided]. The operation has the ID that Current gave it.
	Result func(tx *store.Tx, op api.Operation, absent time.Duration) error
}

// Observation is an operation as the state of a [Machine] shows it. It needs an ID, a kind, an action and a subject.
// It is running unless it has an error.
type Observation struct {
	api.Operation
	// AuditSubject is the subject under which the audit log has the request, if the state has no requester.
	AuditSubject string
	// Instead tells a user who wants to cancel it what to do. It may be empty.
	Instead string
	// Recurrence applies if the operation with this ID has ended.
	Recurrence Recurrence
}

// DerivedID returns the ID of an operation that has none of its own. If a later one can have the same kind and key,
// its observation needs a [Recurrence].
func DerivedID(kind, key string) string {
	sum := sha256.Sum256([]byte(kind + " " + key))
	return hex.EncodeToString(sum[:8])
}

// Observer publishes the operations of state machines, and keeps their history. It stores an operation when it appears
// and when it ends; steps and progress are always read from the machine. It never changes a machine.
type Observer struct {
	store    *store.Store
	machines []Machine
}

// NewObserver returns the observer of the machines.
func NewObserver(s *store.Store, machines ...Machine) *Observer {
	return &Observer{store: s, machines: machines}
}

// Source returns the observer's contribution to an [Index].
func (o *Observer) Source() Source { return Source{Tables: o.tables(), List: o.list, Cancel: o.refuse} }

func (o *Observer) tables() []string {
	tables := sharedTable().Tables()
	for _, m := range o.machines {
		tables = append(tables, m.Tables...)
	}
	return tables
}

func (m Machine) stored(tx *store.Tx) []api.Operation {
	return slices.DeleteFunc(sharedTable().List(tx), func(op api.Operation) bool {
		return !slices.Contains(m.Kinds, op.Kind)
	})
}

func (o *Observer) list(tx *store.Tx) (list []api.Operation) {
	for _, m := range o.machines {
		stored := m.stored(tx)
		var current []api.Operation
		for _, seen := range identify(m.Current(tx), stored) {
			current = append(current, seen.complete(find(stored, seen.ID), tx.Now()))
		}
		list = append(list, current...)
		for _, op := range stored {
			if find(current, op.ID) != nil {
				continue
			}
			if !op.HasEnded() {
				op.Step = "waiting for the result"
			}
			list = append(list, op)
		}
	}
	return list
}

// complete returns the operation with its state, and with what only its record has. record may be nil.
func (seen Observation) complete(record *api.Operation, now time.Time) api.Operation {
	op := seen.Operation
	op.State = api.Running
	if op.Error != "" {
		op.State = api.Failed
		op.Ended = now
		setStep(&op, "", false)
	}
	isEarlier := record != nil && record.HasEnded() && !op.HasEnded()
	if record != nil && !isEarlier {
		op.By = cmp.Or(op.By, record.By)
		op.Started = cmp.Or(op.Started, record.Started)
		op.Ended = cmp.Or(record.Ended, op.Ended)
	}
	op.Started = cmp.Or(op.Started, now)
	return op
}

// refuse returns why an operation cannot be canceled, because only the commands of its machine can change it.
func (o *Observer) refuse(ctx context.Context, _ store.Actor, id string) (*api.Operation, error) {
	return nil, o.store.View(ctx, func(tx *store.Tx) error {
		op := find(o.list(tx), id)
		switch {
		case op == nil:
			return notFound(id)
		case op.HasEnded():
			return notCancelable(op)
		}
		instead := ""
		for _, m := range o.machines {
			for _, seen := range identify(m.Current(tx), m.stored(tx)) {
				if seen.ID == id {
					instead = seen.Instead
				}
			}
		}
		return NeverCancelable(op, instead)
	})
}

// NeverCancelable returns the error for the cancellation of an operation that has no step which allows one. instead
// names the command that ends it, and may be empty.
func NeverCancelable(op *api.Operation, instead string) error {
	problem := api.Conflict.Errorf("cannot cancel operation %s: %q has no step that can be canceled", op.ID, op.Action)
	problem.Hint = cmp.Or(instead, "run roost operation wait "+op.ID)
	return problem.WithCode(api.CodeNotCancelable)
}

// Run records the operations while this controller is active.
func (o *Observer) Run(ctx context.Context) error {
	absent := absences{}
	o.store.Follow(ctx, o.tables(), observePause, time.Minute, func(ctx context.Context) {
		_ = o.record(ctx, absent) // another controller takes over, or the next call succeeds
	})
	return nil
}

// absences has the time since which each running operation is absent from its machine, by ID.
type absences map[string]time.Time

// record stores the operations that have appeared or ended. What exceeds maxWrites is left to the pass that its own
// writes cause.
func (o *Observer) record(ctx context.Context, absent absences) error {
	var changed []api.Operation
	var expired []string
	err := o.store.View(ctx, func(tx *store.Tx) error {
		for _, m := range o.machines {
			stored := m.stored(tx)
			changed = append(changed, m.changes(tx, stored, absent)...)
			expired = append(expired, expiredOf(stored)...)
		}
		return nil
	})
	if err != nil || len(changed)+len(expired) == 0 {
		return err
	}
	_, err = o.store.Update(ctx, func(tx *store.Tx) error {
		for _, id := range expired[:min(len(expired), maxWrites)] {
			sharedTable().Delete(tx, id)
		}
		for _, op := range changed[:min(len(changed), maxWrites)] {
			sharedTable().Put(tx, op)
		}
		return nil
	})
	return err
}

// changes returns the records of the operations whose state differs from the stored one.
func (m Machine) changes(tx *store.Tx, stored []api.Operation, absent absences) (changed []api.Operation) {
	current := identify(m.Current(tx), stored)
	for _, seen := range current {
		delete(absent, seen.ID)
		record := find(stored, seen.ID)
		op := seen.complete(record, tx.Now())
		if record != nil && record.State == op.State {
			continue
		}
		if op.By == "" && seen.AuditSubject != "" {
			op.By = requester(tx, op.Action, seen.AuditSubject)
		}
		setStep(&op, "", false)
		changed = append(changed, op)
	}
	for _, op := range stored {
		if op.HasEnded() {
			delete(absent, op.ID)
			continue
		}
		if slices.ContainsFunc(current, func(seen Observation) bool { return seen.ID == op.ID }) {
			continue
		}
		absent[op.ID] = cmp.Or(absent[op.ID], tx.Now())
		known := op
		known.ID, _ = splitID(op.ID)
		failure := m.Result(tx, known, tx.Now().Sub(absent[op.ID]))
		if errors.Is(failure, ErrUndecided) {
			continue
		}
		op.State = api.Done
		if failure != nil {
			op.State = api.Failed
		}
		op.Ended = absent[op.ID]
		op.Canceled = api.CodeCanceled.In(failure)
		setFailure(&op, failure)
		changed = append(changed, op)
	}
	return changed
}

// requester returns the actor of a recent request, or "".
func requester(tx *store.Tx, action, subject string) string {
	for _, entry := range store.Records().Before(tx, "", "", auditDepth) {
		isRecent := tx.Now().Sub(entry.Time) < auditAge
		if isRecent && entry.Action == action && entry.Subject == subject && entry.Result == "ok" {
			return entry.Actor
		}
	}
	return ""
}

// expiredOf returns the IDs of the operations of a kind that have ended before its last defaultKeep. A large site can
// end more than those at once, so the results of the last hour remain for the clients that wait.
func expiredOf(stored []api.Operation) (ids []string) {
	ended := slices.DeleteFunc(slices.Clone(stored), func(op api.Operation) bool { return !op.HasEnded() })
	slices.SortStableFunc(ended, func(a, b api.Operation) int { return b.Ended.Compare(a.Ended) })
	count := map[string]int{}
	for _, op := range ended {
		count[op.Kind]++
		if count[op.Kind] > defaultKeep && ended[0].Ended.Sub(op.Ended) > time.Hour {
			ids = append(ids, op.ID)
		}
	}
	return ids
}
