// Package remotetest connects a broker to a host's handler, without a network between them.
package remotetest

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
	"roost/images"
)

// Site has the hosts worker-0 with the ID h1, worker-1, which is offline, and worker-2, which runs release 0.4.
type Site struct {
	Store  *store.Store
	Broker *remote.Broker
}

// New returns a site whose broker waits for a host for the given time.
func New(t *testing.T, timeout time.Duration) Site {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		add := func(id, name string, availability api.State, level images.Level) {
			h := &api.Host{Schema: 1, ID: id, Name: name, Phase: api.InService}
			h.Availability = availability
			h.Level = level
			store.Hosts().Put(tx, h)
		}
		add("h1", "worker-0", api.Available, images.CurrentLevel)
		add("h2", "worker-1", api.Offline, images.CurrentLevel)
		add("h3", "worker-2", api.Available, 0)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return Site{s, remote.NewBroker(s, timeout, nil)}
}

// Serve runs the poller of worker-0 until the test ends.
func (s Site) Serve(t *testing.T, handler remote.Handler) {
	poller := &remote.Poller{Site: wire{s.Broker}, Serve: handler, Log: slog.New(slog.DiscardHandler)}
	ended := make(chan error, 1)
	go func() { ended <- poller.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

type wire struct{ broker *remote.Broker }

func (w wire) AwaitRemoteRequest(ctx context.Context, d time.Duration) (*api.RemoteRequest, error) {
	return w.broker.Await(ctx, "h1", d), ctx.Err()
}

func (w wire) Respond(ctx context.Context, id string, output io.Reader, input io.Writer) error {
	interrupt := func() { output.(io.Closer).Close() }
	return w.broker.Receive(ctx, "h1", id, remote.Conn{Output: output, Input: input, Interrupt: interrupt})
}

func (wire) Close() {}
