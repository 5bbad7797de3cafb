package poll

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

type direct struct{ *Server[int64, int64] }

func (d direct) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return d.Serve(ctx, "h", in)
}

func TestChangesArriveAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status, orders atomic.Int64
		server := NewServer[int64, int64]()
		loop := &Loop[int64, int64]{Site: direct{server}, Status: status.Load, Apply: orders.Store}
		go loop.Run(t.Context())
		expect := func(wantStatus, wantOrders int64) {
			t.Helper()
			synctest.Wait()
			if server.Statuses()["h"].Status != wantStatus || orders.Load() != wantOrders {
				t.Fatalf("status %+v, orders %d; want %d, %d", server.Statuses(), orders.Load(), wantStatus, wantOrders)
			}
		}
		expect(0, 0)
		status.Store(1)
		loop.Wake()
		expect(1, 0)
		server.Publish("h", 7)
		expect(1, 7)
		server.Reset(2) // the host keeps its orders, and sends its status again
		expect(1, 7)
		status.Store(2)
		server.Probe("h")
		expect(2, 7)
		status.Store(3)
		<-time.After(Interval)
		expect(3, 7)
	})
}

func TestOvertakenStatusIsIgnored(t *testing.T) {
	server := NewServer[int, int]()
	server.Publish("h", 1)
	for _, in := range []api.Poll{{Sequence: 2, Status: []byte("2")}, {Sequence: 1, Status: []byte("1")}} {
		if _, err := server.Serve(t.Context(), "h", &in); err != nil || server.Statuses()["h"].Status != 2 {
			t.Errorf("after request %d: %+v, %v", in.Sequence, server.Statuses(), err)
		}
	}
}
