package control

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestGrowFailsNoRequest has operators write while the only controller restarts to admit another one.
func TestGrowFailsNoRequest(t *testing.T) {
	t.Parallel()
	c := only(t, nil)
	key := newKey(t)
	port := apiPort{address: "127.0.0.1:0"}
	c.config.Addresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	config := c.config
	operator := api.Operator{Schema: 1, Fingerprint: trust.Fingerprint(key.Public()), Name: "ann", Role: "admin"}
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		site.Operators = map[images.Digest]string{operator.Fingerprint: "ann admin"}
		store.Sites().Put(tx, site)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	start := func(c *Control) string {
		listener, err := port.listen()
		if err != nil {
			t.Fatal(err)
		}
		go func() { ended <- port.run(ctx, c, listener) }()
		return listener.Addr().String()
	}
	address := start(c)

	var started, finished sync.WaitGroup
	var restarted atomic.Bool
	for range 4 {
		ann := clientOf(t, config.Authority, key, "https://"+address)
		write := func() bool {
			_, err := ann.SetOperator(ctx, operator)
			if err != nil {
				t.Error(err)
			}
			return err == nil
		}
		started.Go(func() { write() })
		finished.Go(func() {
			for write() && !restarted.Load() {
			}
		})
	}
	started.Wait()
	c.joinRequested <- struct{}{}
	if err := <-ended; !errors.Is(err, errGrows) {
		t.Fatalf("the control plane stopped with %v", err)
	}
	c, err := Open(ctx, config)
	if err != nil {
		t.Fatal(err)
	}
	start(c)
	restarted.Store(true)
	finished.Wait()

	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if conn, err := net.Dial("tcp", address); err == nil {
		conn.Close()
		t.Error("the port is open after a normal stop")
	}
}
