package leases

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"roost/appliance/store"
	"roost/images/durable"
	"roost/pxe/lease"
)

func address(s string) netip.Addr { return netip.MustParseAddr(s) }

func machine(n int) lease.Key {
	return lease.Key(binary.BigEndian.AppendUint32([]byte{0x52, 0x54}, uint32(n)))
}

func open(t *testing.T, dir string) *store.Store {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: dir, Name: "controller"})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// server is a boot server's table of leases while its controller is active.
type server struct {
	*lease.Store
	stop func()
}

func serve(t *testing.T, s *store.Store) server {
	t.Helper()
	table, err := lease.Open(lease.Config{
		Ranges:  []lease.Range{{First: address("10.0.0.1"), Last: address("10.0.1.254")}},
		Records: New(s, slog.New(slog.DiscardHandler)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() { _ = table.Run(ctx) }) // what it could not save was not promised to anyone
	return server{table, func() { cancel(); run.Wait() }}
}

// ask requests an address as a client does, and returns how the server decided once it did.
func (s server) ask(now time.Time, k lease.Key, want netip.Addr) (netip.Addr, <-chan error) {
	told := make(chan error, 1)
	a, ok := s.Offer(now, 0, k, want)
	if !ok {
		told <- lease.ErrTaken
		return a, told
	}
	if err := s.Bind(
		now, 0, lease.Lease{Address: a, Key: k, Until: now.Add(10 * time.Minute)}, func(err error) { told <- err },
	); err != nil {
		told <- err
	}
	return a, told
}

// TestTakeovers has 500 machines ask for addresses while one controller after another is lost. Nobody's address is
// given away, and who has one keeps it.
func TestTakeovers(t *testing.T) {
	dir := t.TempDir()
	random := rand.New(rand.NewPCG(1, 1))
	now := time.Unix(1_800_000_000, 0)
	holder := map[netip.Addr]lease.Key{}
	has := map[lease.Key]netip.Addr{}
	for controller := range 10 {
		s := open(t, dir)
		current := serve(t, s)
		for a, k := range holder {
			if l, ok := current.Holder(now, a); !ok || l.Key != k {
				t.Fatalf("controller %d: %s was acknowledged to %s, found %v", controller, a, k, l)
			}
		}
		var clients sync.WaitGroup
		var mu sync.Mutex // guards holder and has
		for range 300 {
			k := machine(random.IntN(500))
			mu.Lock()
			before := has[k]
			mu.Unlock()
			a, told := current.ask(now, k, before)
			clients.Go(func() {
				if err := <-told; err != nil {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				if other, taken := holder[a]; taken && other != k {
					t.Errorf("controller %d: %s acknowledged to %s and to %s", controller, a, other, k)
				}
				if before.IsValid() && a != before {
					t.Errorf("controller %d: %s had %s and got %s", controller, k, before, a)
				}
				holder[a] = k
				has[k] = a
			})
		}
		if controller%2 == 0 { // half of them are lost in the middle of it
			clients.Wait()
		}
		s.Close()
		if _, told := current.ask(now, machine(1000+controller), netip.Addr{}); <-told == nil {
			t.Errorf("controller %d acknowledged an address without a store", controller)
		}
		clients.Wait()
		current.stop()
		now = now.Add(10 * time.Second)
	}
	if len(holder) < 300 {
		t.Errorf("%d machines have addresses, want most of 500", len(holder))
	}
}

// TestLogIsTakenOver opens a boot server that had its leases in files.
func TestLogIsTakenOver(t *testing.T) {
	medium, err := durable.Disk(filepath.Join(t.TempDir(), "leases"), 0o644)
	if err != nil {
		t.Fatal(err)
	}
	ranges := []lease.Range{{First: address("10.0.0.1"), Last: address("10.0.0.99")}}
	old, err := lease.Open(lease.Config{Ranges: ranges, Medium: medium})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for n := range 50 {
		l := lease.Lease{Address: address(fmt.Sprintf("10.0.0.%d", 1+n)), Key: machine(n), Until: now.Add(time.Hour)}
		if err := old.Bind(now, 0, l, nil); err != nil {
			t.Fatal(err)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := old.Run(ended); err != nil {
		t.Fatal(err)
	}
	s := open(t, t.TempDir())
	defer s.Close()
	for _, with := range []durable.Medium{medium, medium, nil} { // twice with the log, then without
		table, err := lease.Open(lease.Config{
			Ranges: ranges, Medium: with, Records: New(s, slog.New(slog.DiscardHandler)),
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(table.Leases(now)); got != 50 {
			t.Errorf("%d leases are known, want 50", got)
		}
	}
}

// TestOneServerAtATime opens a second boot server on one controller while the first still answers.
func TestOneServerAtATime(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	first := serve(t, s)
	defer first.stop()
	second := serve(t, s)
	defer second.stop()
	if _, told := first.ask(time.Now(), machine(1), netip.Addr{}); <-told == nil {
		t.Error("the first server acknowledged an address after the second had begun")
	}
	if _, told := second.ask(time.Now(), machine(2), netip.Addr{}); <-told != nil {
		t.Error("the second server gives out nothing")
	}
}

func TestIPv6Lease(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	r := New(s, slog.New(slog.DiscardHandler))
	if _, err := r.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := lease.Lease{Address: address("fd00:77::1000"), Key: machine(1), State: lease.Bound}
	if err := r.Save(t.Context(), []lease.Lease{want}); err != nil {
		t.Fatal(err)
	}
	if got, err := r.Load(t.Context()); err != nil || len(got) != 1 || got[0].Address != want.Address {
		t.Errorf("got %v, %v", got, err)
	}
}
