package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
	"roost/appliance/manager/service/guard"
	"roost/images/sleep"
)

const (
	heartbeatsFor = 30 * time.Second
	secondAddress = "10.78.0.1"     // address of the server, on a wire's second network
	pathsUp       = "both paths up" // each simulated host prints it once
)

// heartbeats measures the guard of one voter while many hosts send it heartbeats.
func (b *bench) heartbeats(ctx context.Context) ([]Row, error) {
	used, err := b.voterUsage(ctx)
	note := fmt.Sprintf("over %v, in a copy of this program without real-time priority; "+
		"the simulated hosts share one address in each network", heartbeatsFor)
	what := fmt.Sprintf("voter's guard with %d hosts on 2 networks, ", crowdSize)
	return []Row{
		{What: what + "of a core", Unit: Percent, Target: Target{Limit: 2},
			Results: []Result{sideOf(ours, 100*used.processor.Seconds()/used.over.Seconds(), note, err)}},
		{What: what + "resident", Unit: Megabytes,
			Results: []Result{sideOf(ours, float64(used.resident)/1e6, note, err)}},
	}, err
}

func (b *bench) voterUsage(ctx context.Context) (used consumption, err error) {
	w, err := lay(ctx)
	if err != nil {
		return used, err
	}
	defer w.cut()
	root, err := os.MkdirTemp(b.dir, "voter-")
	if err != nil {
		return used, err
	}
	defer os.RemoveAll(root)
	if err := errors.Join(w.addSecondNetwork(ctx), configureVoter(guard.Files{Root: root})); err != nil {
		return used, err
	}
	running := map[string]*service{}
	for _, side := range []string{"server", "client"} {
		arguments, err := roleArguments(role{Guard: &guarding{Root: root, Voter: side == "server"}})
		if err != nil {
			return used, err
		}
		running[side], err = start(ctx, nil, w.in(side, arguments...)...)
		if err != nil {
			return used, err
		}
		defer running[side].stop()
	}
	voter := running["server"]
	hosts := running["client"]
	ready := func() bool { return strings.Count(hosts.words.all(), pathsUp) == crowdSize }
	if err := hosts.await(ctx, time.Minute, ready); err != nil {
		return used, fmt.Errorf("%w; voter: %s", err, voter.words)
	}
	used, err = watchFor(ctx, voter.cmd.Process.Pid, heartbeatsFor)
	select {
	case <-hosts.ended:
		return used, fmt.Errorf("cannot measure the voter: %s; voter: %s", hosts.words, voter.words)
	default:
		return used, err
	}
}

func (w *wire) addSecondNetwork(ctx context.Context) error {
	for _, step := range [][2]string{
		{"server", "ip link add eth1 up type veth peer name eth1 netns " + w.name + "-client"},
		{"server", "ip address add " + secondAddress + "/16 dev eth1"},
		{"client", "ip address add 10.78.0.2/16 dev eth1"},
		{"client", "ip link set eth1 up"},
	} {
		if _, err := output(ctx, w.in(step[0], strings.Fields(step[1])...)...); err != nil {
			return err
		}
	}
	return nil
}

func configureVoter(files guard.Files) error {
	c := guard.Config{Host: "voter", Secret: []byte(rand.Text()), Orders: api.GuardOrders{Voter: &api.VoterOrders{}}}
	for n := range crowdSize {
		c.Orders.Voter.Hosts = append(c.Orders.Voter.Hosts, fmt.Sprint("host-", n))
	}
	return errors.Join(os.MkdirAll(files.Path(""), 0o700), files.Write(guard.ConfigFile, c))
}

// guarding is a role: the guard of the voter whose files are below Root, or those of all its hosts. None is armed.
type guarding struct {
	Root  string
	Voter bool
}

func (r *guarding) run(ctx context.Context, stdout, stderr io.Writer) error {
	if r.Voter {
		runtime.GOMAXPROCS(1) // as roostd does
		return guard.Run(ctx, r.Root, slog.New(slog.NewTextHandler(stderr, nil)))
	}
	var voter guard.Config
	if err := (guard.Files{Root: r.Root}).Read(guard.ConfigFile, &voter); err != nil {
		return err
	}
	paths := map[netip.Addr]string{netip.MustParseAddr(serverAddress): "1", netip.MustParseAddr(secondAddress): "2"}
	hosts, ctx := errgroup.WithContext(ctx)
	for _, host := range voter.Orders.Voter.Hosts {
		peer := api.GuardPeer{Host: voter.Host, Key: guard.Key(voter.Secret, host), Addresses: paths}
		c := guard.Config{Host: host, Orders: api.GuardOrders{BootID: host, Peers: []api.GuardPeer{peer}}}
		hosts.Go(func() error { return r.simulate(ctx, c, stdout) })
		sleep.For(ctx, guard.Interval/crowdSize) // real hosts are not synchronized
	}
	return hosts.Wait()
}

// simulate runs the guard of one host. It fails if a path goes down, because the voter then did less than its work.
func (r *guarding) simulate(ctx context.Context, c guard.Config, stdout io.Writer) error {
	conn, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	due := time.Now()
	ready := false
	boot := due
	g := &guard.Guard{
		Workloads: guarded.Registry{Root: r.Root}, Watchdog: noWatchdog{},
		Now: func() time.Duration { return time.Since(boot) },
		Send: func(to netip.Addr, b []byte) {
			_, _ = conn.WriteToUDPAddrPort(b, netip.AddrPortFrom(to, guard.Port)) // the path then goes down
		},
	}
	g.Configure(c)
	for b := make([]byte, 256); ctx.Err() == nil; {
		due = due.Add(guard.Interval)
		if err := errors.Join(g.Step(), conn.SetReadDeadline(due)); err != nil {
			return err
		}
		switch down := slices.ContainsFunc(g.Status.Paths, func(p api.Path) bool { return !p.Up }); {
		case down && ready:
			return fmt.Errorf("a path of %s went down", c.Host)
		case !down && !ready:
			ready = true
			fmt.Fprintln(stdout, pathsUp)
		}
		for n, err := conn.Read(b); err == nil; n, err = conn.Read(b) {
			g.Receive(b[:n])
		}
	}
	return nil
}

type noWatchdog struct{}

func (noWatchdog) Feed() (time.Duration, error) { return 0, errors.ErrUnsupported }
func (noWatchdog) Stop() error                  { return nil }
