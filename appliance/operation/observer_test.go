package operation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// observed is a machine whose state a test sets. Each pass of its observer is explicit.
type observed struct {
	*site
	current  []Observation
	result   error
	observer *Observer
	absent   absences
}

func newObserved(t *testing.T) *observed {
	o := &observed{site: newSite(t, Kind{}), absent: absences{}}
	o.observer = NewObserver(o.store, Machine{
		Kinds:   []string{"drain"},
		Current: func(*store.Tx) []Observation { return o.current },
		Result:  func(*store.Tx, api.Operation, time.Duration) error { return o.result },
	})
	return o
}

func drain(id, step string) Observation {
	return Observation{
		Operation:    api.Operation{ID: id, Kind: "drain", Action: "drain host", Subject: "host/a", Step: step},
		AuditSubject: "host/1", Instead: "unlock it",
	}
}

func (o *observed) index() *Index { return NewIndex(o.store, o.observer.Source()) }

// pass records the state, and returns the operations.
func (o *observed) pass(current ...Observation) []api.Operation {
	o.t.Helper()
	o.current = current
	err := o.observer.record(o.t.Context(), o.absent)
	all, listErr := o.index().List(o.t.Context())
	if err := errors.Join(err, listErr); err != nil {
		o.t.Fatal(err)
	}
	return all.Items
}

func (o *observed) revision() (revision int64) {
	o.update(func(tx *store.Tx) { revision = tx.Revision() })
	return revision
}

func TestObserver(t *testing.T) {
	o := newObserved(t)
	o.update(func(tx *store.Tx) {
		tx.Audit(alice, "drain host", "host/1", "")
		tx.Audit(store.Actor{Name: "operator/other"}, "drain host", "host/2", "")
		tx.AuditResult(store.Actor{Name: "operator/refused"}, "drain host", "host/1", "denied", "")
	})
	first := o.pass(drain("a", "evicting"))[0]
	if first.State != api.Running || first.By != alice.Name || first.Step != "evicting" || first.Started.IsZero() {
		t.Errorf("at its start: %+v", first)
	}
	before := o.revision()
	if op := o.pass(drain("a", "migrating"))[0]; op.Step != "migrating" || !op.Started.Equal(first.Started) {
		t.Errorf("in its second step: %+v", op)
	}
	if o.revision() != before {
		t.Error("a step was written to the store")
	}
	_, err := o.index().Cancel(t.Context(), alice, "a")
	if !api.CodeNotCancelable.In(err) || !strings.Contains(err.Error(), "unlock it") {
		t.Errorf("its cancellation returns %v", err)
	}

	o.result = ErrUndecided
	if op := o.pass()[0]; op.HasEnded() {
		t.Errorf("without a result: %+v", op)
	}
	o.result = api.CodeCanceled.Errorf("the host was unlocked")
	o.absent = absences{} // as after a failover
	if op := o.pass()[0]; op.Status() != "canceled" || op.By != alice.Name || op.Ended.IsZero() || op.Step != "" {
		t.Errorf("at its end: %+v", op)
	}

	o.result = nil
	repeated := drain("a", "evicting")
	repeated.Recurrence = Replacing
	all := o.pass(repeated)
	if len(all) != 1 || all[0].HasEnded() || !all[0].Started.After(first.Started) {
		t.Errorf("when it starts again: %+v", all)
	}
	if op := o.pass()[0]; op.Status() != "done" || op.Error != "" {
		t.Errorf("at its second end: %+v", op)
	}
}

func TestObservedFailureKeepsItsTime(t *testing.T) {
	o := newObserved(t)
	failed := drain("a", "evicting")
	failed.Error = "no room"
	first := o.pass(failed)[0]
	if again := o.pass(failed)[0]; first.State != api.Failed || first.Step != "" || !again.Ended.Equal(first.Ended) {
		t.Errorf("got %+v, and then %+v", first, again)
	}
}

// TestObserverOfLargeSite ends more operations than one transaction can write, and than a kind usually keeps.
func TestObserverOfLargeSite(t *testing.T) {
	o := newObserved(t)
	o.update(func(tx *store.Tx) {
		ended := tx.Now().Add(-2 * time.Hour)
		sharedTable().Put(tx, api.Operation{ID: "old", Kind: "drain", State: api.Done, Ended: ended})
	})
	var current []Observation
	for i := range 4 * maxWrites {
		current = append(current, drain(fmt.Sprint(i), ""))
	}
	for range 4 {
		o.pass(current...)
	}
	var all []api.Operation
	for range 4 {
		all = o.pass()
	}
	running := (api.OperationFilter{Running: true}).Select(all).Items
	if len(all) != len(current) || len(running) > 0 || find(all, "old") != nil {
		t.Errorf("%d operations remain, of which %d run", len(all), len(running))
	}
}

func TestEndedOperationDoesNotRunAgain(t *testing.T) {
	o := newObserved(t)
	o.pass(drain("a", "evicting"))
	ended := o.pass()[0]
	for _, current := range [][]Observation{{drain("a", "evicting")}, nil} {
		if all := o.pass(current...); len(all) != 1 || all[0] != ended {
			t.Errorf("got %+v, want %+v", all, ended)
		}
	}
}

func TestLaterAttemptIsANewOperation(t *testing.T) {
	o := newObserved(t)
	o.observer.machines[0].Result = func(_ *store.Tx, op api.Operation, _ time.Duration) error {
		if op.ID != "a" {
			return errors.New("the machine does not know it")
		}
		return nil
	}
	running := drain("a", "evicting")
	running.Recurrence = Numbered
	failed := running
	failed.Error = "no room"
	for i, c := range []struct {
		current []Observation
		want    string
	}{
		{[]Observation{failed}, "map[a:failed]"},
		{[]Observation{failed}, "map[a:failed]"},
		{[]Observation{running}, "map[a:failed a.2:running]"},
		{[]Observation{running}, "map[a:failed a.2:running]"},
		{nil, "map[a:failed a.2:done]"},
		{[]Observation{running}, "map[a:failed a.2:done a.3:running]"},
	} {
		states := map[string]string{}
		for _, op := range o.pass(c.current...) {
			states[op.ID] = op.Status()
		}
		if got := fmt.Sprint(states); got != c.want {
			t.Errorf("pass %d: got %s, want %s", i, got, c.want)
		}
	}
}
