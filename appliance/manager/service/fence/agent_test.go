package fence

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/guard"
	"roost/images/durable"
)

type lender struct {
	Machine
	lent bool
}

func (l *lender) LendWatchdog(_ context.Context, lend bool) error { l.lent = lend; return nil }

// TestAgent checks that a lease survives a restart of the daemon, and a revocation one of the host.
func TestAgent(t *testing.T) {
	state, err := durable.Open(t.TempDir(), 0o600)
	must(t, err)
	files := guard.Files{Root: t.TempDir()}
	systemd := &lender{}
	start := func(boot string) *Agent {
		a := NewAgent(AgentConfig{
			Root: files.Root, Host: "a", BootID: boot, State: state, Machine: systemd,
			Log: slog.New(slog.DiscardHandler),
		})
		events, err := a.open()
		must(t, err)
		must(t, events.Close())
		return a
	}
	expect := func(a *Agent, armed, lent bool) {
		t.Helper()
		var c guard.Config
		must(t, errors.Join(a.applyOrders(t.Context()), a.readStatus(t.Context()), files.Read(guard.ConfigFile, &c)))
		if o := c.Orders; (o.Lease != nil) != armed || systemd.lent != lent || len(o.Voter.Revocations) != 1 {
			t.Fatalf("orders %+v, watchdog lent: %t", o, systemd.lent)
		}
	}
	voter := &api.VoterOrders{Revocations: map[string]api.Revocation{"b": {Fence: "f"}}}
	a := start("1")
	orders := api.GuardOrders{BootID: "1", Lease: &api.Lease{ID: "l"}, Voter: voter}
	a.receive(orders)
	expect(a, true, true)
	must(t, files.Write(guard.StatusFile, api.GuardStatus{Lease: orders.Lease}))
	a = start("1")
	expect(a, true, true)
	a.receive(api.GuardOrders{BootID: "1", Voter: voter})
	expect(a, false, true) // the guard still has the watchdog open
	must(t, files.Write(guard.StatusFile, api.GuardStatus{}))
	expect(a, false, false)

	files.Root = t.TempDir()
	a = start("2")
	expect(a, false, false)
	a.receive(orders) // of the previous boot
	expect(a, false, false)
}
