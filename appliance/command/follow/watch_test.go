package follow_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/command/follow"
	"roost/images/sleep"
)

// timedEvent is an event that arrives at a time after the start of the wait.
type timedEvent struct {
	at    time.Duration
	event api.Event
}

// script is a site that sends events at fixed times.
type script struct {
	began   time.Time
	events  []timedEvent
	refusal error // ends the watch after the events
}

func (s *script) Watch(ctx context.Context, after int64, _ []string, each func(api.Event) error) error {
	for _, e := range s.events {
		if !sleep.For(ctx, time.Until(s.began.Add(e.at))) {
			return ctx.Err()
		}
		if e.event.Revision <= after {
			continue
		}
		if err := each(e.event); err != nil {
			return err
		}
	}
	if s.refusal != nil {
		return s.refusal
	}
	<-ctx.Done()
	return ctx.Err()
}

func hostEvent(second time.Duration, id string, revision int64) timedEvent {
	return timedEvent{second * time.Second, api.Event{Kind: "host", ID: id, Revision: revision}}
}

func TestWatch(t *testing.T) {
	for name, c := range map[string]struct {
		id        string
		events    []timedEvent
		revisions []int64 // what the polls report; 0 after the last
		want      []int   // seconds at which the polls occur
	}{
		"an idle site is polled rarely": {want: []int{0, 35}},
		"events within a pause are coalesced": {
			events: []timedEvent{hostEvent(1, "a", 11), hostEvent(2, "b", 12), hostEvent(3, "c", 13)},
			want:   []int{0, 5},
		},
		"an event after a pause is not delayed": {events: []timedEvent{hostEvent(9, "a", 11)}, want: []int{0, 9}},
		"events up to the revision of the list are skipped": {
			events:    []timedEvent{hostEvent(9, "a", 11), hostEvent(20, "b", 12), hostEvent(30, "c", 13)},
			revisions: []int64{10, 12},
			want:      []int{0, 9, 30},
		},
		"other objects are ignored": {
			id: "b", events: []timedEvent{hostEvent(9, "a", 11), hostEvent(20, "b", 12)}, want: []int{0, 20},
		},
		"ignored events cause no poll": {
			events: []timedEvent{hostEvent(9, "ignored", 11), hostEvent(20, "b", 12)}, want: []int{0, 20},
		},
		"a resync concerns every object": {
			id:     "b",
			events: []timedEvent{{9 * time.Second, api.Event{Kind: "resync", Revision: 11}}},
			want:   []int{0, 9},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				site := &script{began: time.Now(), events: c.events}
				start := func(context.Context) (int64, error) { return 10, nil }
				ignore := func(e api.Event) bool { return e.ID == "ignored" }
				options := follow.Options{
					Timeout: 38 * time.Second, MinPause: 5 * time.Second,
					Watch: &follow.Watch{Site: site, Kind: "host", ID: c.id, Ignore: ignore, Start: start},
				}
				var polls []int
				err := follow.Until(t.Context(), io.Discard, options, func(context.Context) (follow.Progress, error) {
					var progress follow.Progress
					if len(polls) < len(c.revisions) {
						progress.Revision = c.revisions[len(polls)]
					}
					polls = append(polls, int(time.Since(site.began).Seconds()))
					return progress, nil
				})
				if !follow.TimedOut(err) || !slices.Equal(polls, c.want) {
					t.Errorf("got polls at %v and %v, want polls at %v", polls, err, c.want)
				}
			})
		})
	}
}

func TestRefusedWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := &script{refusal: api.Denied.Errorf("denied")}
		options := follow.Options{Watch: &follow.Watch{Site: site, Kind: "host"}}
		if err := follow.Until(t.Context(), io.Discard, options, replay(steps())); !errors.Is(err, site.refusal) {
			t.Errorf("got %v, want the refusal", err)
		}
	})
}
