package quorum

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// gate holds up whoever comes while it is shut.
type gate struct {
	mu   sync.Mutex
	open chan struct{} // closed while the gate is open
}

func newGate() *gate {
	g := &gate{open: make(chan struct{})}
	close(g.open)
	return g
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.open:
		g.open = make(chan struct{})
	default:
	}
}

func (g *gate) reopen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.open:
	default:
		close(g.open)
	}
}

// pass returns false when ctx ended first.
func (g *gate) pass(ctx context.Context) bool {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	select {
	case <-open:
		return true
	case <-ctx.Done():
		return false
	}
}

// wire carries what one host sends to another, over all their connections. While it is cut nothing arrives, and what
// was sent comes later, as with TCP over a broken network.
type wire struct {
	*gate
	mu    sync.Mutex
	delay time.Duration // of each piece
}

func (w *wire) slow(delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.delay = delay
}

func (w *wire) carry(ctx context.Context, from, to net.Conn) {
	piece := make([]byte, 32<<10)
	for {
		n, err := from.Read(piece)
		if n > 0 {
			w.mu.Lock()
			delay := w.delay
			w.mu.Unlock()
			if !rest(ctx, delay) || !w.pass(ctx) {
				return
			}
			if _, err := to.Write(piece[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// rest returns false when ctx ended first.
func rest(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// newNamespace makes a network that holds nothing but a loopback.
func newNamespace(t *testing.T) netns.NsHandle {
	t.Helper()
	var ns netns.NsHandle
	here, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	defer here.Close()
	err = within(here, func() (err error) {
		ns, err = netns.New() // and this thread is in it
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() })
	link, err := netlink.NewHandleAt(ns)
	if err != nil {
		t.Fatal(err)
	}
	defer link.Close()
	loopback, err := link.LinkByName("lo")
	if err == nil {
		err = link.LinkSetUp(loopback)
	}
	if err != nil {
		t.Fatal(err)
	}
	return ns
}

// within runs f in a network namespace. Its thread lives on: processes that f starts are to end with their parent,
// which for the kernel is the thread.
func within(ns netns.NsHandle, f func() error) error {
	runtime.LockOSThread()
	here, err := netns.Get()
	if err != nil {
		return err
	}
	defer here.Close()
	if err := netns.Set(ns); err != nil {
		return err
	}
	err = f()
	if back := netns.Set(here); back != nil {
		panic(fmt.Sprint("cannot leave a network namespace: ", back))
	}
	runtime.UnlockOSThread()
	return err
}

// connect has connections that come to an address in one network go on to the same address in another.
func connect(ctx context.Context, t *testing.T, from, to netns.NsHandle, address string, there, back *wire) {
	t.Helper()
	var listener net.Listener
	if err := within(from, func() (err error) { listener, err = net.Listen("tcp", address); return err }); err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer near.Close()
				var far net.Conn
				if within(to, func() (err error) { far, err = net.Dial("tcp", address); return err }) != nil {
					return
				}
				defer far.Close()
				ctx, end := context.WithCancel(ctx)
				context.AfterFunc(ctx, func() { near.Close(); far.Close() })
				go func() { defer end(); there.carry(ctx, near, far) }()
				back.carry(ctx, far, near)
				end()
			}()
		}
	}()
}
