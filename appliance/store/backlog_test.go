package store

import (
	"errors"
	"testing"

	"context"
	"roost/appliance/api"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestBacklogIsBounded has an engine that sends without end to a watcher that takes nothing.
func TestBacklogIsBounded(t *testing.T) {
	for name, size := range map[string]int{"small changes": 10, "large changes": 100 << 10} {
		changes := make(chan clientv3.WatchResponse)
		ended := make(chan struct{})
		b := &backlog{more: make(chan struct{}, 1)}
		go func() {
			defer close(ended)
			if err := b.fill(changes, 0); !errors.Is(err, errBehind) {
				t.Errorf("%s: the watcher is told %v", name, err)
			}
		}()
		answer := clientv3.WatchResponse{
			Events: []*clientv3.Event{
				{Kv: &mvccpb.KeyValue{Key: []byte(prefix + "host/a"), Value: make([]byte, size)}},
			},
		}
		for sending := true; sending; {
			select {
			case changes <- answer:
			case <-ended:
				sending = false
			}
		}
		if b.events > backlogEvents || b.bytes > backlogBytes+size+100 {
			t.Errorf("%s: %d changes of %d bytes are kept", name, b.events, b.bytes)
		}
		for range b.events {
			if _, err := b.pop(); err != nil {
				t.Fatal(err)
			}
		}
		if b.events != 0 || b.bytes != 0 {
			t.Errorf("%s: %d changes of %d bytes are left of none", name, b.events, b.bytes)
		}
	}
}

// TestCancelManyWatches ends many watches at once, as a failover does. It hangs if they share a stream.
func TestCancelManyWatches(t *testing.T) {
	s, err := Open(t.Context(), Config{Dir: t.TempDir(), Name: "one"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.Update(t.Context(), func(tx *Tx) error { Hosts().Put(tx, &api.Host{ID: "a"}); return nil })
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		ctx, cancel := context.WithCancel(t.Context())
		var started, running sync.WaitGroup
		for range 200 {
			started.Add(1)
			done := sync.OnceFunc(started.Done)
			running.Go(func() {
				defer done()
				if err := s.changes(ctx, 0, func([]api.Event) error { done(); return nil }); ctx.Err() == nil {
					t.Errorf("a watch has ended early: %v", err)
				}
			})
		}
		started.Wait()
		cancel()
		running.Wait()
	}
}
