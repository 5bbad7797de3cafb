package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"
)

// Sides of a hub: three machines that can hold an address, and who asks at it.
var (
	holders  = []string{"one", "two", "three"}
	hubSides = append(slices.Clone(holders), "client")
)

const floating = "10.77.0.100" // the address that moves between the holders

// hub is a network of its own: a bridge, and at it a namespace for each side, with [sideAddress] on eth0.
type hub struct{ name string }

func sideAddress(side string) string {
	return fmt.Sprintf("10.77.0.%d", 1+slices.Index(hubSides, side))
}

// layHub makes a hub. The caller removes it with cut.
func layHub(ctx context.Context) (*hub, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("network namespaces need root: run with sudo")
	}
	h := &hub{name: fmt.Sprintf("roost-bench-%06x", rand.Uint32()&0xffffff)}
	bridge := h.name + "-bridge"
	steps := [][]string{
		{"netns", "add", bridge}, {"-n", bridge, "link", "add", "hub", "type", "bridge"},
		{"-n", bridge, "link", "set", "hub", "up"},
	}
	for n, side := range hubSides {
		space := h.space(side)
		port := fmt.Sprintf("port%d", n)
		steps = append(steps, [][]string{
			{"netns", "add", space}, {"-n", space, "link", "set", "lo", "up"},
			{"-n", bridge, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space},
			{"-n", bridge, "link", "set", port, "master", "hub", "up"},
			{"-n", space, "address", "add", sideAddress(side) + "/16", "dev", "eth0"},
			{"-n", space, "link", "set", "eth0", "up"},
		}...)
	}
	for n := range machines { // whom the client plays
		steps = append(steps,
			[]string{"-n", h.space("client"), "address", "add", machineAddress(n) + "/16", "dev", "eth0"})
	}
	for _, step := range steps {
		if _, err := output(ctx, append([]string{"ip"}, step...)...); err != nil {
			h.cut()
			return nil, err
		}
	}
	return h, nil
}

// cut removes the hub, also after ctx has ended.
func (h *hub) cut() {
	for _, side := range append([]string{"bridge"}, hubSides...) {
		// A side that was never made is no reason to stop removing.
		_, _ = output(context.Background(), "ip", "netns", "del", h.space(side))
	}
}

func (h *hub) space(side string) string { return h.name + "-" + side }

// in is a command line that runs on one side.
func (h *hub) in(side string, arguments ...string) []string {
	return append([]string{"ip", "netns", "exec", h.space(side)}, arguments...)
}

// within runs f on one side. Its thread must live on: programs that it started would end with it.
func (h *hub) within(side string, f func() error) (err error) {
	runtime.LockOSThread()
	here, err := netns.Get()
	if err != nil {
		return err
	}
	defer here.Close()
	there, err := netns.GetFromName(h.space(side))
	if err != nil {
		return err
	}
	defer there.Close()
	if err := netns.Set(there); err != nil {
		return err
	}
	err = f()
	if back := netns.Set(here); back != nil {
		return errors.Join(err, back) // and nothing else may run on this thread
	}
	runtime.UnlockOSThread()
	return err
}

// dial connects from one side, from an address of its own where one is given.
func (h *hub) dial(side, from string) func(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	if from != "" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from)}
	}
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = h.within(side, func() error {
			conn, err = dialer.DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}

// echoPort is where a machine that can hold the address says which one it is.
const echoPort = 7007

const echoReady = "answers" // line that is printed when it does

// echoing is a role: it answers each datagram with a name.
type echoing struct{ Name string }

func (e *echoing) run(ctx context.Context, stdout io.Writer) error {
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{Port: echoPort})
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(stdout, echoReady); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for b := make([]byte, 16); ; {
		_, from, err := conn.ReadFromUDP(b)
		if err != nil {
			return err
		}
		// Who asked may have gone.
		_, _ = conn.WriteToUDP([]byte(e.Name), from)
	}
}

// asker asks at the floating address all the time, as a client that has no other address.
type asker struct {
	conn *net.UDPConn
	work sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	who     string     // answered last
	last    time.Time  // time of that answer
	changed chan struct{}
	gap     time.Duration // time before the first answer of who, since the last one of another
}

const askEvery = 5 * time.Millisecond

func (h *hub) ask(ctx context.Context) (*asker, error) {
	a := &asker{changed: make(chan struct{})}
	err := h.within("client", func() (err error) {
		a.conn, err = net.ListenUDP("udp4", nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	a.work.Go(func() {
		tick := time.NewTicker(askEvery)
		defer tick.Stop()
		for to := (&net.UDPAddr{IP: net.ParseIP(floating), Port: echoPort}); ctx.Err() == nil; <-tick.C {
			_, _ = a.conn.WriteToUDP([]byte("who"), to) // nobody has the address at times
		}
	})
	a.work.Go(func() {
		defer stop()
		a.hear()
	})
	return a, nil
}

func (a *asker) hear() {
	for b := make([]byte, 16); ; {
		n, _, err := a.conn.ReadFromUDP(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // an ICMP message about an earlier datagram
		}
		a.mu.Lock()
		now := time.Now()
		if who := string(b[:n]); who != a.who {
			a.who = who
			a.gap = now.Sub(a.last)
			close(a.changed)
			a.changed = make(chan struct{})
		}
		a.last = now
		a.mu.Unlock()
	}
}

func (a *asker) close() {
	a.conn.Close()
	a.work.Wait()
}

// holder returns who answers, and is called again when that changes.
func (a *asker) holder() (who string, gap time.Duration, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.who, a.gap, a.changed
}

// await waits until who answers.
func (a *asker) await(ctx context.Context, who string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		now, _, changed := a.holder()
		if now == who {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%q has the address, not %q: %w", now, who, ctx.Err())
		}
	}
}

// moved waits until another one than former answers, and returns for how long nobody did.
func (a *asker) moved(ctx context.Context, former string) (who string, gap time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		who, gap, changed := a.holder()
		if who != former {
			return who, gap, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", 0, fmt.Errorf("nobody else took the address of %q: %w", former, ctx.Err())
		}
	}
}
