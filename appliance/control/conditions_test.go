package control

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member/membertest"
	"roost/appliance/linux/proxy"
	"roost/appliance/linux/vip"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/test/scenario"
)

// TestTroubleBecomesConditions lets each part of a control plane fail.
func TestTroubleBecomesConditions(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	c := only(t, log)
	defer c.Close()
	u := NewUnit(t.TempDir(), log)
	u.Identity = &trust.Identity{Assignment: &api.Assignment{Host: "a", Name: "controller-0"}}
	u.reserve.space = func(string) (int64, error) { return 0, nil }
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	f := &services{
		addresses: &siteAddresses{Holder: vip.New(log), pool: vip.NewPool(log)},
		proxy:     &componentProxy{Forwarder: proxy.New(log)},
		repaired:  &api.Restoration{Time: time.Now()},
	}
	// No interface is in the range for documentation of IPv6, so nothing is sent.
	f.addresses.Configure(&spec.Config{SiteAddresses: []string{"2001:db8:29::100/64"}})
	f.addresses.pool.Configure([]netip.Addr{netip.MustParseAddr("2001:db8:29::101")})
	f.proxy.Configure([]proxy.Route{{From: netip.MustParseAddrPort(taken.Addr().String()),
		To: []string{"127.0.0.1:1"}}})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = f.addresses.Run(ctx) })
	running.Go(func() { f.addresses.pool.Run(ctx) })
	running.Go(func() { _ = f.proxy.Run(ctx) })
	ended, end := context.WithCancel(ctx)
	end()
	if c.mirror.Ensure(ended) == nil {
		t.Fatal("the mirror works without its store")
	}
	until(t, func() error {
		if f.addresses.Err() == nil || f.addresses.pool.Err() == nil || f.proxy.Err() == nil {
			return errors.New("the address and the port have not failed")
		}
		return nil
	})
	var got []string
	down := UnitConditions(ctx, unitStates{UnitName: "failed"}, u.root, u.Identity.Assignment)
	for _, condition := range append(u.conditions(c, f, time.Now()), down...) {
		scenario.SawAlarm(t, condition.Kind)
		got = append(got, condition.Kind)
	}
	want := []string{
		"store-disk-full", "site-address-lost", "kubernetes-pool-address-lost", "site-port-unavailable",
		"depot-incomplete", "store-rolled-back", "control-plane-down",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the conditions are %q, want %q", got, want)
	}
	u.status.Hung = []time.Time{time.Now(), time.Now()}
	for _, condition := range u.conditions(c, f, time.Now().AddDate(-5, 0, 0)) {
		if condition.Kind == "store-rolled-back" || condition.Kind == "daemon-stuck" {
			t.Errorf("%s lasts for years after the clock was set back", condition.Kind)
		}
	}
}

// TestOnlyOwnedAddressesAreInherited: a takeover probes for an address that the previous controller did not hold.
func TestOnlyOwnedAddressesAreInherited(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	c := only(t, log)
	defer c.Close()
	a := &siteAddresses{Holder: vip.New(log), pool: vip.NewPool(log), store: c.store, log: log}
	address := []netip.Addr{netip.MustParseAddr("10.77.0.50")}
	pool := []netip.Addr{netip.MustParseAddr("10.77.0.60")}
	var written *ownership
	for _, held := range []ownership{{}, {Addresses: address}, {Addresses: address, Pool: pool}} {
		a.Inherit(held.Addresses)
		a.pool.Inherit(held.Pool)
		written = a.record(t.Context(), written)
		if err := c.store.View(t.Context(), func(tx *store.Tx) error {
			got := ownerships().Get(tx, "site")
			if !slices.Equal(got.Addresses, held.Addresses) || !slices.Equal(got.Pool, held.Pool) {
				t.Errorf("the record is %+v, want %+v", got, held)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSpareWitnessIsNotDown: a site with one or three controllers lets its witness wait indefinitely.
func TestSpareWitnessIsNotDown(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		personality api.Personality
		answer      *api.Problem
		down        bool
	}{
		{"witness", nil, false},
		{"witness", api.Conflict.Errorf("refused"), true},
		{"controller", nil, true},
	} {
		u := NewUnit(t.TempDir(), slog.New(slog.DiscardHandler))
		u.Identity = membertest.Site(t, test.answer)
		u.Identity.Assignment.Personality = test.personality
		u.Identity.Assignment.JoinAuthority = "chain"
		u.status.setError(u.log, errors.New("not asked"))
		ctx, stop := context.WithCancel(t.Context())
		var asking sync.WaitGroup
		asking.Go(func() { _, _ = u.node().Join(ctx) })
		until(t, func() error {
			if said := LastError(u.root); said == "not asked" {
				return errors.New(said)
			}
			return nil
		})
		got := UnitConditions(ctx, unitStates{UnitName: "active"}, u.root, u.Identity.Assignment)
		if len(got) > 0 != test.down {
			t.Errorf("%+v: the conditions are %+v", test, got)
		}
		stop()
		asking.Wait()
	}
}

// TestFollowReportsConditions: a control plane in service replaces the error of its start with its conditions.
func TestFollowReportsConditions(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	c := only(t, log)
	defer c.Close()
	u := NewUnit(t.TempDir(), log)
	u.Identity = &trust.Identity{Assignment: &api.Assignment{Host: "a", Name: "controller-0"}}
	u.reserve.space = func(string) (int64, error) { return 0, nil }
	u.status.setError(log, errors.New("it does not serve yet"))
	if err := c.watchStore().reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	once, end := context.WithCancel(t.Context())
	end()
	f := &services{addresses: &siteAddresses{Holder: vip.New(log), pool: vip.NewPool(log)},
		proxy: &componentProxy{Forwarder: proxy.New(log)}}
	if err := u.follow(once, c, f); err != nil {
		t.Fatal(err)
	}
	got, err := Conditions(u.root)
	full := slices.ContainsFunc(got, func(c api.Condition) bool { return c.Kind == "store-disk-full" })
	if err != nil || !full || LastError(u.root) != "" {
		t.Errorf("%v: the conditions are %+v, the error is %q", err, got, LastError(u.root))
	}
}
