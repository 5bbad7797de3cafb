package linux

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedSyncIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := make(chan struct{})
		start := time.Now()
		defer close(server)
		callWithin(time.Minute, func() {})
		callWithin(time.Minute, func() { <-server })
		if took := time.Since(start); took != time.Minute {
			t.Errorf("took %s", took)
		}
	})
}

func TestRebootIsAsKindAsCanBe(t *testing.T) {
	refused := errors.New("refused")
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	take := func(context.Context) error { return nil }
	refuse := func(context.Context) error { return refused }
	const patience, delay = time.Minute, 4 * time.Minute
	for name, test := range map[string]struct {
		ask    func(context.Context) error
		order  func(context.Context) error
		force  error
		want   string
		within time.Duration
	}{
		"logind takes the order and forgets it": {ask: take, order: take, want: "ask order", within: delay},
		"logind refuses":                        {ask: refuse, order: take, want: "ask order", within: 0},
		"logind hangs":                          {ask: hang, order: take, want: "ask order", within: patience},
		"systemd refuses, then dies by force": {
			ask: refuse, order: refuse, want: "ask order force kernel", within: patience,
		},
		"systemd refuses all": {
			ask: refuse, order: refuse, force: refused, want: "ask order force kernel", within: 0,
		},
		"all hang: it is over all the same": {
			ask: hang, order: hang, want: "ask order force kernel", within: 3 * patience,
		},
		"logind forgets, and then systemd hangs": {
			ask: take, order: hang, want: "ask order force kernel", within: delay + 2*patience,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var did []string
				note := func(what string, err error) error { did = append(did, what); return err }
				r := shutdownSequence{timeout: patience, delay: delay,
					logind:  func(ctx context.Context) error { return note("ask", test.ask(ctx)) },
					systemd: func(ctx context.Context) error { return note("order", test.order(ctx)) },
					force:   func() error { return note("force", test.force) },
					kernel:  func() error { return note("kernel", nil) },
				}
				start := time.Now()
				if err := r.run(t.Context()); err != nil {
					t.Error(err)
				}
				if got := strings.Join(did, " "); got != test.want || time.Since(start) != test.within {
					t.Errorf("did %s in %s, want %s in %s", got, time.Since(start), test.want, test.within)
				}
			})
		})
	}
}

// TestRebootThatEndsTheDaemonIsNotForced ends the daemon, as the restart does that it asked for: at every point at
// which it may wait. Going on then would cut off everything that still ends in order.
func TestRebootThatEndsTheDaemonIsNotForced(t *testing.T) {
	refuse := func(context.Context) error { return errors.New("refused") }
	for name, change := range map[string]func(*shutdownSequence, func()){
		"logind delays the restart": func(r *shutdownSequence, end func()) {
			r.logind = func(context.Context) error { time.AfterFunc(time.Second, end); return nil }
		},
		"the bus goes while it is used": func(r *shutdownSequence, end func()) {
			r.logind = func(ctx context.Context) error { end(); return ctx.Err() }
		},
		"systemd takes a second order": func(r *shutdownSequence, end func()) {
			r.systemd = func(ctx context.Context) error { end(); return ctx.Err() }
		},
		"force is awaited": func(r *shutdownSequence, end func()) {
			r.force = func() error { time.AfterFunc(time.Second, end); return nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, end := context.WithCancel(t.Context())
				defer end()
				forced := func() error { t.Error("forced"); return nil }
				r := shutdownSequence{
					timeout: time.Minute,
					delay:   4 * time.Minute,
					logind:  refuse,
					systemd: refuse,
					force:   forced,
					kernel:  forced,
				}
				change(&r, end)
				if err := r.run(ctx); !errors.Is(err, context.Canceled) {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}

func TestRebootTellsAllThatFailed(t *testing.T) {
	fail := func(what string) func(context.Context) error {
		return func(context.Context) error { return errors.New(what) }
	}
	r := shutdownSequence{
		timeout: time.Minute,
		logind:  fail("zero"),
		systemd: fail("one"),
		force:   func() error { return errors.New("two") },
		kernel:  func() error { return errors.New("three") },
	}
	err := r.run(t.Context())
	for _, part := range []string{"zero", "one", "two", "three"} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%v does not tell of %s", err, part)
		}
	}
}
