package operation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

var (
	alice = store.Actor{Name: "operator/alice"}
	move  = Request{Action: "move volume", Subject: "volume/db"}
)

// site is a store whose active controller runs one kind.
type site struct {
	*Runner
	t    *testing.T
	stop func()
}

func newSite(t *testing.T, kind Kind) *site {
	t.Helper()
	records, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	kind.Name = "move"
	s := &site{Runner: NewRunner(records, kind), t: t, stop: func() {}}
	s.failOver()
	return s
}

// failOver replaces the controller with one that has nothing in its memory.
func (s *site) failOver() {
	s.stop()
	runner := NewRunner(s.store, s.kind)
	ctx, cancel := context.WithCancel(s.t.Context())
	var group sync.WaitGroup
	group.Go(func() { runner.Run(ctx) })
	s.Runner = runner
	s.stop = func() {
		cancel()
		group.Wait()
	}
	s.t.Cleanup(s.stop)
}

func (s *site) index() *Index { return NewIndex(s.store, s.Source()) }

func (s *site) start(work Work) (id string) {
	s.t.Helper()
	op, err := s.Start(s.t.Context(), alice, move, work)
	if err != nil {
		s.t.Fatal(err)
	}
	return op.ID
}

func (s *site) get(id string) *api.Operation {
	s.t.Helper()
	op, err := s.index().Get(s.t.Context(), id)
	if err != nil {
		s.t.Fatal(err)
	}
	return op
}

func (s *site) awaitEnd(id string) (op *api.Operation) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	s.store.Follow(ctx, s.index().Tables(), 0, time.Minute, func(context.Context) {
		op = s.get(id)
		if op.HasEnded() {
			cancel()
		}
	})
	if !op.HasEnded() {
		s.t.Fatalf("it has not ended: %+v", op)
	}
	return op
}

func (s *site) update(change func(*store.Tx)) {
	s.t.Helper()
	s.persist(s.t.Context(), change)
}

func (s *site) audit() string {
	var lines []string
	s.update(func(tx *store.Tx) {
		for _, r := range store.Records().List(tx) {
			lines = append(lines, strings.TrimSpace(fmt.Sprintln(r.Actor, r.Action, r.Subject, r.Result, r.Detail)))
		}
	})
	return strings.Join(lines, "\n")
}

// hang returns a work that stays in a cancelable step until its context ends, and a channel that reports the step.
func hang() (Work, <-chan struct{}) {
	reached := make(chan struct{}, 1)
	return func(ctx context.Context, op *Handle) error {
		if err := op.CancelableStep(ctx, "copying"); err != nil {
			return err
		}
		reached <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}, reached
}

func TestLifeCycle(t *testing.T) {
	s := newSite(t, Kind{})
	reached := make(chan struct{})
	resume := make(chan struct{})
	id := s.start(func(ctx context.Context, op *Handle) error {
		err := errors.Join(op.Step(ctx, "copying"), op.Progress(ctx, 40))
		close(reached)
		<-resume
		return err
	})
	<-reached
	if op := s.get(id); op.Describe() != "copying (40 %)" || op.State != api.Running || op.By != alice.Name {
		t.Errorf("while it runs: %+v", op)
	}
	if _, err := s.Cancel(t.Context(), alice, id); !api.CodeNotCancelable.In(err) || !api.Conflict.In(err) {
		t.Errorf("a step is cancelable by default: %v", err)
	}
	close(resume)
	if op := s.awaitEnd(id); op.State != api.Done || op.Describe() != "" || op.Ended.IsZero() {
		t.Errorf("at its end: %+v", op)
	}
	if _, err := s.Cancel(t.Context(), alice, id); !api.CodeNotCancelable.In(err) {
		t.Errorf("after its end: %v", err)
	}

	failure := api.CodeNoRoute.Errorf("it\nbroke")
	op := s.awaitEnd(s.start(func(context.Context, *Handle) error { return failure }))
	if op.State != api.Failed || op.Error != "it broke" || op.Code != api.CodeNoRoute {
		t.Errorf("after a failure: %+v", op)
	}
	const started = "operator/alice move volume volume/db ok\n"
	if got, want := s.audit(), started+started+"operator/alice move volume volume/db failed it broke"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestRefusedRequest(t *testing.T) {
	s := newSite(t, Kind{})
	refused := move
	refused.Prepare = func(*store.Tx, string) error { return errors.ErrUnsupported }
	work, _ := hang()
	_, err := s.Start(t.Context(), alice, refused, work)
	if all, _ := s.index().List(t.Context()); err != errors.ErrUnsupported || len(all.Items)+len(s.pending) > 0 {
		t.Errorf("%v leaves %v and %v", err, all, s.pending)
	}
}

func TestFailoverFailsWorkOfRequest(t *testing.T) {
	cleaned := make(chan error, 1)
	s := newSite(t, Kind{CleanUp: func(_ context.Context, _ *Handle, failure error) error {
		cleaned <- failure
		return failure
	}})
	work, reached := hang()
	id := s.start(work)
	<-reached
	s.failOver()
	if op := s.awaitEnd(id); op.State != api.Failed || op.Code != api.CodeInterrupted || <-cleaned != ErrInterrupted {
		t.Errorf("%+v", op)
	}
}

func TestFailoverRepeatsWorkOfKind(t *testing.T) {
	first, reached := hang()
	s := newSite(t, Kind{Work: first})
	id := s.start(nil)
	<-reached
	s.kind.Work = func(context.Context, *Handle) error { return nil }
	s.failOver()
	if op := s.awaitEnd(id); op.State != api.Done {
		t.Errorf("%+v", op)
	}
}

// TestFailoverDuringCleanup expects that the next controller repeats the cleanup, and not the canceled work.
func TestFailoverDuringCleanup(t *testing.T) {
	work, reached := hang()
	cleaning := make(chan struct{})
	s := newSite(t, Kind{Work: work, CleanUp: func(ctx context.Context, _ *Handle, _ error) error {
		close(cleaning)
		<-ctx.Done()
		return nil
	}})
	id := s.start(nil)
	<-reached
	if _, err := s.Cancel(t.Context(), alice, id); err != nil {
		t.Fatal(err)
	}
	<-cleaning
	if op := s.get(id); op.State != api.Running || op.Step != StepCleaningUp || !op.Canceled || op.Cancelable {
		t.Errorf("during the cleanup: %+v", op)
	}
	s.stop()
	s.kind.Work = func(context.Context, *Handle) error { panic("the work runs again") }
	s.kind.CleanUp = func(_ context.Context, _ *Handle, failure error) error {
		return fmt.Errorf("%w; undone", failure)
	}
	s.failOver()
	if op := s.awaitEnd(id); op.Error != "it was canceled; undone" || op.Code != api.CodeCanceled {
		t.Errorf("%+v", op)
	}
}

func TestShield(t *testing.T) {
	s := newSite(t, Kind{})
	reached := make(chan struct{})
	observed := make(chan error)
	id := s.start(func(ctx context.Context, op *Handle) error {
		shielded, stop := op.Shield(ctx)
		defer stop()
		err := op.CancelableStep(ctx, "copying")
		close(reached)
		<-ctx.Done()
		observed <- errors.Join(op.Err(), shielded.Err())
		<-shielded.Done()
		return err
	})
	<-reached
	if _, err := s.Cancel(t.Context(), alice, id); err != nil {
		t.Fatal(err)
	}
	if err := <-observed; fmt.Sprint(err) != ErrCanceled.Error() {
		t.Errorf("after the cancellation: %v", err)
	}
	s.stop() // it waits for the work
}

func TestCancelWhileWaiting(t *testing.T) {
	s := newSite(t, Kind{})
	s.stop()
	waiting := move
	waiting.Cancelable = true
	op, err := s.Start(t.Context(), alice, waiting, nil)
	for range 2 {
		if err == nil {
			op, err = s.Cancel(t.Context(), alice, op.ID)
		}
	}
	if err != nil || op.State != api.Failed || op.Code != api.CodeCanceled || strings.Count(s.audit(), "\n") != 2 {
		t.Errorf("%+v, %v:\n%s", op, err, s.audit())
	}
}

func TestRetention(t *testing.T) {
	s := newSite(t, Kind{Keep: 2})
	s.stop()
	other := NewRunner(s.store, Kind{Name: "other"})
	begin := func(r *Runner, id string, ends bool) {
		s.update(func(tx *store.Tx) {
			r.Begin(tx, alice, Request{ID: id})
			if ends {
				r.End(tx, id, nil)
			}
		})
	}
	begin(other, "other", true)
	begin(s.Runner, "running", false)
	for _, id := range []string{"d", "c", "b", "a"} {
		begin(s.Runner, id, true)
	}
	all, err := NewIndex(s.store, s.Source(), other.Source()).List(t.Context())
	var ids []string
	for _, op := range all.Items {
		ids = append(ids, op.ID)
	}
	if got := fmt.Sprint(ids); err != nil || got != "[other running c b a]" {
		t.Errorf("%s, %v", got, err)
	}
}

func TestIndex(t *testing.T) {
	s := newSite(t, Kind{})
	work, reached := hang()
	id := s.start(work)
	<-reached
	published := Source{Tables: []string{"update", "operation"}, List: func(*store.Tx) []api.Operation {
		return []api.Operation{{ID: "update", State: api.Running}, {ID: "part", PartOf: id}}
	}}
	index := NewIndex(s.store, s.Source(), published)
	if all, err := index.List(t.Context()); err != nil || len(all.Items) != 2 || all.Items[1].ID != id {
		t.Errorf("%+v, %v", all, err)
	}
	if got := fmt.Sprint(index.Tables()); got != "[operation update]" {
		t.Error(got)
	}
	if _, err := index.Get(t.Context(), "unknown"); !api.NotFound.In(err) {
		t.Errorf("an unknown ID: %v", err)
	}
	if _, err := index.Cancel(t.Context(), alice, "update"); !api.CodeNotCancelable.In(err) {
		t.Errorf("a source that cancels nothing: %v", err)
	}
	if op, err := index.Cancel(t.Context(), alice, "part"); err != nil || op.ID != id || !s.awaitEnd(id).Canceled {
		t.Errorf("a part: %+v, %v", op, err)
	}
}

// TestRandomCancellations races a cancellation against random steps. No step that cannot be canceled may be
// interrupted, none may begin after an accepted cancellation, and the cleanup runs once, after the work.
func TestRandomCancellations(t *testing.T) {
	var cleanups []error
	s := newSite(t, Kind{CleanUp: func(_ context.Context, _ *Handle, failure error) error {
		cleanups = append(cleanups, failure)
		return failure
	}})
	for seed := range uint64(150) {
		random := rand.New(rand.NewPCG(seed, 0))
		cancelable := make([]bool, 1+random.IntN(5))
		for i := range cancelable {
			cancelable[i] = random.IntN(2) == 0
		}
		trigger := random.IntN(len(cancelable))
		races := random.IntN(2) == 0
		reached := make(chan struct{})
		answered := make(chan struct{})
		var begun []string
		cleanups = nil
		id := s.start(func(ctx context.Context, op *Handle) error {
			for i := range cancelable {
				if err := op.step(ctx, fmt.Sprint(i), cancelable[i]); err != nil {
					return err
				}
				begun = append(begun, fmt.Sprint(i))
				if i == trigger {
					close(reached)
				}
				if i == trigger && !races {
					<-answered
				}
				if ctx.Err() != nil && !cancelable[i] {
					t.Errorf("seed %d: step %d was interrupted", seed, i)
				}
			}
			return ctx.Err()
		})
		<-reached
		canceled, err := s.Cancel(t.Context(), alice, id)
		close(answered)
		op := s.awaitEnd(id)

		isComplete := op.State == api.Done && op.Error == "" && len(begun) == len(cancelable)
		switch {
		case len(cleanups) != 1 || (cleanups[0] == nil) != (op.State == api.Done):
			t.Errorf("seed %d: %+v had the cleanups %v", seed, op, cleanups)
		case !races && (err == nil) != cancelable[trigger]:
			t.Errorf("seed %d: the cancellation in step %d of %v returned %v", seed, trigger, cancelable, err)
		case err != nil && (!api.CodeNotCancelable.In(err) || !isComplete):
			t.Errorf("seed %d: %+v after the refusal %v", seed, op, err)
		case err != nil:
		case slices.Index(begun, canceled.Step) != len(begun)-1 || !cancelable[len(begun)-1]:
			t.Errorf("seed %d: %v of %v began, but it was canceled in %q", seed, begun, cancelable, canceled.Step)
		case op.Code != api.CodeCanceled && !(races && isComplete):
			t.Errorf("seed %d: %+v after its cancellation", seed, op)
		}
	}
}
