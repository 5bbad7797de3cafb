package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/reroute"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/durable"
)

// networks is a site whose hosts have eth0 and eth1 on two bridges. The wires of the nemesis are TCP proxies, which
// routes do not affect.
type networks struct {
	site
	t        *testing.T
	switches netns.NsHandle
	family   string // flag of ip(8)
}

// TestTwoNetworks fails the first network of real members, with real routes.
func TestTwoNetworks(t *testing.T) {
	for family, format := range map[string]string{"-4": "10.%d.0.%d/24", "-6": "fd00:%d::%d/64"} {
		t.Run("IPv"+family[1:], func(t *testing.T) {
			t.Parallel()
			n := newNetworks(t, family, format)
			first := n.await(0)

			t.Log("the leader loses its carrier, and with it its address")
			n.ip(n.switches, "link set port0"+first.Name+" down")
			n.ip(first.net, "address flush dev eth0 scope global")
			eventually(t, func() error {
				if n.await(4) == first {
					return errors.New("the active controller does not have the first network")
				}
				return nil
			})

			t.Log("the first switch stops forwarding, and all members restart")
			n.ip(n.switches, "link set switch0 down")
			n.await(6)
			for _, h := range n.hosts {
				h.signal(unix.SIGKILL)
				n.ip(h.net, "route flush table 7443")
			}
			n.await(6)

			t.Log("the first network returns, and the second fails")
			n.ip(n.switches, "link set switch0 up", "link set port0"+first.Name+" up")
			n.ip(first.net, "address add "+first.Networks[first.Name].Interfaces[0].Addresses[0]+" dev eth0")
			n.await(0)
			n.ip(n.switches, "link set switch1 down")
			n.await(0)
			eventually(t, func() error {
				left := n.ip(first.net, "rule show", "address show dev lo")
				if strings.Contains(left, "7443") || strings.Contains(left, "dynamic") {
					return fmt.Errorf("a rule or an address remains: %s", left)
				}
				return nil
			})
		})
	}
}

func newNetworks(t *testing.T, family, format string) *networks {
	needRoot(t)
	n := &networks{t: t, switches: newNamespace(t), family: family}
	n.ip(n.switches, "link add switch0 up type bridge", "link add switch1 up type bridge")
	votes := newVotes(t)
	dir := t.TempDir()
	configs := map[string]*spec.Config{}
	for i, name := range []string{"a", "b", "c"} {
		h := &host{net: newNamespace(t), log: filepath.Join(t.ArtifactDir(), name+".log"), power: newGate()}
		c := &spec.Config{Schema: 1, Hostname: name}
		base := filepath.Join(dir, name)
		for nic := range 2 {
			address := fmt.Sprintf(format, nic+1, i+1)
			c.Interfaces = append(c.Interfaces, spec.Interface{Addresses: []string{address}})
			n.ip(n.switches, fmt.Sprintf("link add port%d%s up master switch%[1]d type veth peer eth%[1]d", nic, name)+
				fmt.Sprintf(" netns /proc/%d/fd/%d", os.Getpid(), int(h.net)))
			n.ip(h.net, fmt.Sprintf("link set eth%d up", nic), fmt.Sprintf("address add %s dev eth%d", address, nic))
		}
		mount(t, base, room)
		h.errand = errand{
			Name: name, Dir: filepath.Join(base, "store"), Votes: votes, Socket: base + ".sock", Notes: base + ".notes",
			URL:      "https://" + netip.AddrPortFrom(c.Interfaces[0].Prefixes()[0].Addr(), 7444).String(),
			Networks: configs,
		}
		n.hosts[i] = h
		configs[name] = c
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i, h := range n.hosts {
		if i > 0 {
			h.Join = map[string]string{"a": n.hosts[0].URL}
			n.change(request{Do: "invite", Key: h.Name, Value: h.URL})
			eventually(t, func() error { return within(h.net, n.dialFirst) }) // it has one attempt to join
		}
		running.Go(func() {
			if err := n.keep(t.Context(), h); err != nil {
				t.Error(err)
			}
		})
		eventually(t, func() error { _, err := h.ask(request{Do: "members"}); return err })
	}
	n.change(request{Do: "promote", Key: "b"})
	n.change(request{Do: "promote", Key: "c"})
	n.change(request{Do: "configure"})
	for _, h := range n.hosts {
		eventually(t, func() error { _, err := os.Stat(filepath.Join(h.Dir, "..", "reroute.json")); return err })
	}
	return n
}

// dialFirst fails while links or IPv6 addresses are not ready.
func (n *networks) dialFirst() error {
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(n.hosts[0].URL, "https://"), time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// change repeats a request until the active controller accepts it.
func (n *networks) change(r request) {
	eventually(n.t, func() (errs error) {
		for _, h := range n.hosts {
			_, err := h.ask(r)
			if err == nil {
				return nil
			}
			errs = errors.Join(errs, err)
		}
		return errs
	})
}

func (n *networks) ip(ns netns.NsHandle, commands ...string) string {
	n.t.Helper()
	c := exec.Command("ip", n.family, "-batch", "-")
	c.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	var out []byte
	if err := within(ns, func() (err error) { out, err = c.CombinedOutput(); return err }); err != nil {
		n.t.Fatalf("ip %q: %v: %s", commands, err, out)
	}
	return string(out)
}

// await waits until the hosts have so many routes and the store is healthy. It returns the active controller.
func (n *networks) await(routes int) (active *host) {
	n.t.Helper()
	eventually(n.t, func() error {
		all := ""
		for _, h := range n.hosts {
			all += n.ip(h.net, "route show table all")
		}
		if strings.Count(all, "table 7443") != routes {
			return fmt.Errorf("want %d routes in table 7443:\n%s", routes, all)
		}
		if err := n.healthy(); err != nil {
			return err
		}
		a, err := n.hosts[0].ask(request{Do: "members"})
		if err == nil {
			active = n.at(a.Active.URL)
		}
		return err
	})
	return active
}

// startAgent starts the host's half of package reroute, which the store needs to reach its quorum.
func (m *member) startAgent(log *slog.Logger) error {
	state, err := durable.Open(filepath.Dir(m.Dir), 0o600)
	if err != nil {
		return err
	}
	m.hub = poll.NewServer[reroute.Status, reroute.Orders]()
	go (&reroute.Agent{
		Site: m, State: state, Log: log,
		Config: func() *spec.Config { return m.Networks[m.Name] }, OnTrial: func() bool { return false },
	}).Run(context.Background())
	return nil
}

func (m *member) runManager(ctx context.Context, active store.Active) {
	m.hub.Reset(active.Epoch)
	defer m.hub.Reset(0)
	(&reroute.Manager{
		Polls: m.hub, Store: m.store, Host: m.Name, Handover: m.store.Handover, Log: slog.Default(),
	}).Run(ctx)
}

// Poll stands in for the API.
func (m *member) Poll(_ context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	for name := range m.Networks {
		h := &host{errand: errand{Socket: filepath.Join(filepath.Dir(m.Socket), name+".sock")}}
		if a, err := h.ask(request{Do: "poll", Key: m.Name, Poll: in}); err == nil {
			return a.Poll, nil
		}
	}
	return nil, errors.New("no controller is active")
}

// administer serves the requests of [networks].
func (m *member) administer(ctx context.Context, r request) (a answer, err error) {
	if err := m.store.CheckLeader(ctx); err != nil {
		return a, err
	}
	switch r.Do {
	case "poll":
		a.Poll, err = m.hub.Serve(ctx, r.Key, r.Poll)
	case "invite":
		_, err = m.store.AddLearner(ctx, r.Key, r.Value)
	case "promote":
		err = m.store.Promote(ctx, r.Key)
	case "configure":
		_, err = m.store.Update(ctx, func(tx *store.Tx) error {
			for name, c := range m.Networks {
				store.Hosts().Put(tx, &api.Host{Schema: 1, ID: name, Name: name, Personality: "controller"})
				store.Votes().PutAs(tx, name, &api.Member{Schema: 1, Host: name, Name: name})
				store.Configs().PutAs(tx, name, new(*c))
			}
			return nil
		})
	}
	return a, err
}
