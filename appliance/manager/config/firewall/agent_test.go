package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
	"roost/images/durable"
	"roost/test/scenario"
)

type siteFunc func(context.Context, *api.Poll) (*api.PollResponse, error)

func (f siteFunc) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return f(ctx, in)
}

func newAgent(t *testing.T) (a *Agent, host, outside *namespace) {
	host, outside = newNetwork(t)
	host.serve(self, 5671, 7443, 7444)
	p := shipped(t, "firewall: {management: [hosts]}")
	root := t.TempDir()
	ports, _ := json.Marshal(p.ports)
	must(t, os.MkdirAll(filepath.Dir(root+images.PortsPath), 0o700))
	must(t, os.WriteFile(root+images.PortsPath, ports, 0o600))
	state, err := durable.Open(filepath.Join(root, linux.StateDir), 0o600)
	must(t, err)
	a = &Agent{
		Machine: host, Root: root, State: state, Host: "a", Log: slog.New(slog.DiscardHandler),
		Reconcile: func(string, []api.Condition) {},
	}
	a.Open(p.config)
	a.apply(t.Context(), orders{Members: p.members})
	return a, host, outside
}

func TestMembership(t *testing.T) {
	a, host, outside := newAgent(t)
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
	must(t, err)
	defer s.Close()
	m := New(s, nil)
	applied := make(chan []string, 99)
	a.Site = siteFunc(func(ctx context.Context, in *api.Poll) (*api.PollResponse, error) {
		return m.Topic().Serve(ctx, "a", in)
	})
	a.Reconcile = func(string, []api.Condition) {
		var loaded api.FirewallStatus
		a.seen.describe(a.loaded, &loaded)
		applied <- loaded.Sources["hosts"]
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = m.Run(ctx) })
	running.Go(func() { _ = a.Run(ctx) })
	setHosts := func(addresses ...string) {
		_, err := s.Update(ctx, func(tx *store.Tx) error {
			store.Hosts().Delete(tx, "b")
			for i, address := range addresses {
				store.Hosts().Put(tx, &api.Host{ID: "ab"[i : i+1], Phase: api.InService,
					HostStatus: api.HostStatus{Addresses: []string{address}}})
			}
			return nil
		})
		must(t, err)
		for got := []string{}; !slices.Equal(got, addresses); {
			got = <-applied
		}
	}
	setHosts(self, office)
	member := probe{office, "tcp", 7444, true}
	former := probe{office, "tcp", 7444, false}
	open, err := outside.dial(self, member)
	must(t, err)
	defer open.Close()

	host.sh("nft flush ruleset")
	must(t, Load(ctx, host, a.Root, shipped(t, "firewall: {mode: enforce}").config))
	outside.expect("boot", self, member, probe{peer, "tcp", 7444, false})
	must(t, member.echo(open))

	setHosts(self)
	outside.expect("forgotten", self, former)
	if former.echo(open) == nil {
		t.Error("a forgotten host keeps its connection")
	}
	status, err := m.Show(ctx, "a")
	must(t, err)
	if d := status.Denials; len(d) != 1 || d[0].Source != office || d[0].Protocol != "tcp" || d[0].Port != 7444 ||
		d[0].Packets == 0 || m.Summaries()["a"].Denied == 0 || len(status.Rules) == 0 {
		t.Errorf("got %+v", status)
	}
}

// TestOutdatedMembers has a voter at an address that the host has not learned.
func TestOutdatedMembers(t *testing.T) {
	a, _, outside := newAgent(t)
	c := &connection{agent: a, contact: time.Now().Add(-disconnectAfter)}
	respond := func(epoch int64, err error) {
		a.Site = siteFunc(func(context.Context, *api.Poll) (*api.PollResponse, error) {
			return &api.PollResponse{Epoch: epoch}, err
		})
		_, _ = c.Poll(t.Context(), Topic, &api.Poll{})
	}
	respond(0, errors.New("no quorum"))
	outside.expect("no quorum", self, probe{stranger, "tcp", 7444, true}, probe{stranger, "tcp", 7443, false},
		probe{neighbor, "tcp", 5671, false})
	respond(2, nil)
	outside.expect("quorum", self, probe{stranger, "tcp", 7444, false}, probe{neighbor, "tcp", 7443, true})
}

// TestFormerVoter must reach the store's port, also after a restart, to learn that the site has continued without it.
func TestFormerVoter(t *testing.T) {
	a, host, outside := newAgent(t)
	for _, list := range [][]string{{self, office}, {self}, {self, peer}} {
		a.apply(t.Context(), orders{Members: Members{Hosts: parse(list...), Store: parse(list...)}})
	}
	must(t, Load(t.Context(), host, a.Root, a.desired.config))
	outside.expect("forgotten", self, probe{office, "tcp", 7444, true}, probe{office, "tcp", 5671, false})
}

func TestAlarmsAndModes(t *testing.T) {
	a, host, outside := newAgent(t)
	var conditions []api.Condition
	a.Reconcile = func(_ string, list []api.Condition) { conditions = list }
	expect := func(step string, open bool, kinds ...string) {
		t.Helper()
		a.check(t.Context())
		outside.expect(step, self, probe{neighbor, "tcp", 7444, open})
		a.check(t.Context())
		if !slices.EqualFunc(conditions, kinds, func(c api.Condition, kind string) bool { return c.Kind == kind }) {
			t.Errorf("%s: %+v", step, conditions)
		}
		for _, c := range conditions {
			scenario.SawAlarm(t, c.Kind)
		}
		a.altered = time.Time{}
	}
	expect("start", false)
	for _, edit := range []string{"flush ruleset", "flush table " + table, "insert rule " + table + " input accept"} {
		host.sh("nft " + edit)
		expect(edit, false, "firewall-altered")
	}
	invalid := shipped(t, "firewall: {rules: {a: {protocol: gre, port: 1, from: [any]}}}").config
	if a.Try(t.Context(), invalid) == nil {
		t.Error("nft accepts a port of GRE")
	}
	expect("a failed trial", false)
	a.Configure(t.Context(), invalid)
	expect("rules that nft refuses", false, "firewall-failed")
	a.Configure(t.Context(), shipped(t, "firewall: {mode: audit}").config)
	expect("audit", true)
	if len(a.seen.denials) != 1 {
		t.Errorf("audit: %+v", a.seen.denials)
	}
	a.Configure(t.Context(), &spec.Config{})
	expect("off", true)
	if host.sh("nft list ruleset") != "" {
		t.Error("the table remains")
	}
}
