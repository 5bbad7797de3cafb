package guard

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

type quietWatchdog struct{}

func (quietWatchdog) Feed() (time.Duration, error) { return 10 * time.Second, nil }
func (quietWatchdog) Stop() error                  { return nil }

// pair is an armed host and its only voter, after some heartbeats.
type pair struct {
	host, voter       Guard
	now               time.Duration
	heartbeat, answer []byte // the last ones
}

func newPair(t testing.TB) *pair {
	p := &pair{}
	secret := []byte("secret")
	for _, g := range []*Guard{&p.host, &p.voter} {
		g.Workloads = guarded.Registry{Root: t.TempDir()}
		g.Watchdog = quietWatchdog{}
		g.Now = func() time.Duration { return p.now }
		g.Send = func(_ netip.Addr, b []byte) { p.heartbeat = b }
	}
	p.voter.Configure(Config{Host: "v", Secret: secret, Orders: api.GuardOrders{
		Peers: []api.GuardPeer{{Host: "v", Key: Key(secret, "v")}},
		Voter: &api.VoterOrders{Hosts: []string{"h", "other", "v"}},
	}})
	paths := map[netip.Addr]string{netip.IPv6Loopback(): "lo"}
	p.host.Configure(Config{Host: "h", Orders: api.GuardOrders{
		BootID: "1", Lease: &api.Lease{Voters: []string{"v"}},
		Peers: []api.GuardPeer{{Host: "v", Key: Key(secret, "h"), Addresses: paths}},
	}})
	p.run(t, 2*time.Second, func() { p.answer = p.voter.Receive(p.heartbeat); p.host.Receive(p.answer) })
	if p.host.Status.Frozen || len(p.voter.Status.Voter.Silent) > 0 {
		t.Fatalf("the host has %+v, and the voter %+v", p.host.Status, p.voter.Status.Voter)
	}
	return p
}

func (p *pair) run(t testing.TB, d time.Duration, network func()) {
	for range d / Interval {
		p.now += Interval
		if err := errors.Join(p.host.Step(), p.voter.Step()); err != nil {
			t.Fatal(err)
		}
		network()
	}
}

func TestReplayedPacketsProveNothing(t *testing.T) {
	p := newPair(t)
	recorded := p.heartbeat
	replay := func() { p.host.Receive(p.answer); p.host.Receive(p.voter.Receive(recorded)) }
	p.run(t, PathTimeout, replay)
	if !slices.Contains(p.voter.Status.Voter.Silent, "h") {
		t.Error("a replayed heartbeat keeps the host alive")
	}
	p.run(t, LeaseTime-PathTimeout, replay)
	if !p.host.Status.Frozen {
		t.Error("a replayed answer renews the lease")
	}
}

func TestForgedPacketsAreIgnored(t *testing.T) {
	p := newPair(t)
	anotherHost := newMAC(Key([]byte("secret"), "other"))
	p.run(t, LeaseTime, func() {
		forged, _ := parse(p.heartbeat)
		if p.voter.Receive(forged.seal(anotherHost)) != nil {
			t.Error("the voter answers a forged heartbeat")
		}
		forged.kind = granted
		p.host.Receive(forged.seal(anotherHost))
		p.host.Receive(p.heartbeat) // reflected
	})
	if !p.host.Status.Frozen {
		t.Error("a forged answer renews the lease")
	}
}

func TestRevocationOutlastsRestartOfVoter(t *testing.T) {
	p := newPair(t)
	c := p.voter.config
	wait := RevocationTime(10 * time.Second)
	c.Orders.Voter.Revocations = map[string]api.Revocation{"h": {Fence: "f", BootID: "1", Wait: wait}}
	p.run(t, time.Minute, func() {})
	p.voter.voter = voter{}
	p.voter.Configure(c)
	deliver := func() { p.host.Receive(p.voter.Receive(p.heartbeat)) }
	p.run(t, wait-Interval, deliver)
	if !p.host.Status.Frozen || p.voter.Status.Voter.Expired != nil {
		t.Errorf("the host has %+v, and the voter %+v", p.host.Status, p.voter.Status.Voter)
	}
	p.run(t, Interval, deliver)
	if p.voter.Status.Voter.Expired == nil {
		t.Error("the lease never expires")
	}
}

func FuzzReceive(f *testing.F) {
	p := newPair(f)
	f.Add(p.heartbeat)
	f.Add(p.answer)
	f.Add(p.heartbeat[:bodySize])
	f.Fuzz(func(t *testing.T, b []byte) {
		in, _ := parse(b)
		if p.host.Receive(b) != nil || p.voter.Receive(b) != nil && !bytes.Equal(b, in.seal(p.host.peers[0].mac)) {
			t.Errorf("%x gets an answer", b)
		}
	})
}
