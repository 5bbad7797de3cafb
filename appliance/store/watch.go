package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// Watch calls each for every change after the given revision, in the order of commits, until each returns an error,
// which it returns, or ctx ends. Changes of one transaction share a revision and come together. It fails with kind gone
// when the history since then is compacted. An each that takes its time costs a bounded amount of memory.
func (s *Store) Watch(ctx context.Context, after int64, each func(events []api.Event) error) error {
	listening, end := context.WithCancelCause(ctx)
	defer end(nil)
	go s.listen(listening, end)
	err := s.changes(listening, after, func(events []api.Event) error {
		if events = s.present(ctx, events); len(events) == 0 {
			return nil
		}
		return each(events)
	})
	if errors.Is(err, context.Canceled) && ctx.Err() == nil && context.Cause(listening) != nil {
		return context.Cause(listening)
	}
	return err
}

// present turns changes of what is kept in parts into changes of the objects that readers know.
func (s *Store) present(ctx context.Context, events []api.Event) []api.Event {
	out := make([]api.Event, 0, len(events))
	for _, e := range events {
		switch {
		case e.Kind == evidences().kind || e.Kind == sightings().kind && e.Object == nil:
			continue // the host's own change comes with it
		case e.Kind == sightings().kind:
			e.Kind = Hosts().kind
			if e.Object = s.hostAt(ctx, e); e.Object == nil {
				continue
			}
		case e.Kind == Hosts().kind && bytes.Contains(e.Object, []byte(`"failures":`)):
			if whole := s.hostAt(ctx, e); whole != nil {
				e.Object = whole
			}
		case strings.HasPrefix(e.Kind, auditKind):
			e.Kind = auditKind
		}
		out = append(out, e)
	}
	return out
}

// hostAt returns the host as it was at the event, or nil when that is not known any more.
func (s *Store) hostAt(ctx context.Context, e api.Event) json.RawMessage {
	tx := &Tx{ctx: ctx, client: s.client, decoded: &s.decoded, head: head{revision: e.Revision}}
	h := Hosts().Get(tx, e.ID)
	if h == nil || tx.err != nil {
		return nil
	}
	h.Revision = 0 // the event has it
	object, err := json.Marshal(h)
	if err != nil {
		return nil
	}
	return object
}

// Follow calls each now, after changes of objects of the given kinds, and at least every so often, until ctx ends.
// Changes that come while each runs, or within pause of its last call, lead to one call. It is for managers, which
// compare the wanted state with the facts as a whole; what each fails to do it does at its next call. Without kinds
// only time counts. That a host was heard of is no change of it.
func (s *Store) Follow(ctx context.Context, kinds []string, pause, every time.Duration, each func(context.Context)) {
	changed, watching := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(watching)
		if len(kinds) > 0 {
			s.signal(ctx, kinds, changed)
		}
	}()
	defer func() { <-watching }()
	for {
		due := time.After(Gather(time.Now(), every))
		each(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-due:
		}
	}
}

// signal puts a token into changed for each change; one that is not taken yet stands for all later ones.
func (s *Store) signal(ctx context.Context, kinds []string, changed chan<- struct{}) {
	nudge := func(events []api.Event) error {
		if slices.ContainsFunc(events, func(e api.Event) bool { return slices.Contains(kinds, e.Kind) }) {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
		return nil
	}
	for {
		var now int64
		err := s.View(ctx, func(tx *Tx) error { now = tx.Revision(); return nil })
		if err == nil {
			nudge([]api.Event{{Kind: kinds[0]}}) // what came before the watch began
			s.changes(ctx, now, nudge)           // it ends with ctx, or fails and is begun again
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}
