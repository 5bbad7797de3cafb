package host

import (
	"context"
	"log/slog"
	"reflect"
	"testing"
	"testing/synctest"

	"roost/appliance/api"
)

// berth is a host's loads: those that are there leave one at a time.
type berth struct {
	left     []string
	cordoned bool
}

func (b *berth) Drain(_ context.Context, force bool) []string {
	b.cordoned = true
	if force {
		b.left = nil
	}
	left := b.left
	b.left = b.left[min(1, len(b.left)):]
	return left
}

func (b *berth) Uncordon(context.Context) error { b.cordoned = false; return nil }

// TestLockOutlivesRestarts has the daemon end at any time while it drains a host.
func TestLockOutlivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := memoryFiles{}
		loads := &berth{left: []string{"a", "b"}}
		during := func(orders *api.Orders) (before, after api.Report) {
			l := &Locks{Workloads: loads, Files: files, Log: slog.New(slog.DiscardHandler)}
			if err := l.Load(); err != nil {
				t.Fatal(err)
			}
			_ = l.Report(t.Context(), &before)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { defer close(done); _ = l.Run(ctx) }()
			if orders != nil {
				if err := l.Apply(ctx, orders); err != nil {
					t.Error(err)
				}
			}
			synctest.Wait()
			_ = l.Report(t.Context(), &after)
			cancel()
			<-done
			return before, after
		}
		order := &api.Orders{HostOrders: api.HostOrders{Lock: &api.Lock{ID: "7"}}}
		if before, after := during(order); before.Locked != "" || after.Locked != "7" ||
			!reflect.DeepEqual(after.Left, []string{"a", "b"}) {
			t.Errorf("first boot: %+v, then %+v", before, after)
		}
		if before, after := during(nil); before.Locked != "" || after.Locked != "7" ||
			!reflect.DeepEqual(after.Left, []string{"b"}) {
			t.Errorf("second boot, without a site: %+v, then %+v", before, after)
		}
		if _, after := during(nil); after.Locked != "7" || len(after.Left) > 0 || !loads.cordoned {
			t.Errorf("third boot: %+v", after)
		}
		if _, after := during(&api.Orders{}); after.Locked != "" || loads.cordoned {
			t.Errorf("unlocked: %+v, cordoned %v", after, loads.cordoned)
		}
		loads.cordoned = true // by somebody else
		if _, after := during(&api.Orders{}); after.Locked != "" || !loads.cordoned {
			t.Error("a host that was never locked is uncordoned")
		}
	})
}
