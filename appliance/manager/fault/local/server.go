package local

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/activation"

	"roost/appliance/api"
	"roost/images/sleep"
)

const (
	savedFile   = "notices.jsonl"
	journalFile = "run/roost/notices.jsonl"

	maxCallerConnections = 32 // long-lived connections per caller
	// Timeout for further connections; many may queue while the daemon is down.
	excessConnectionTimeout = 2 * time.Second
	drainTimeout            = 20 * time.Millisecond // time at shutdown, to read what was already written
)

// Files stores small files so that they survive a power loss; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// Site receives log messages. client.Client implements it.
type Site interface {
	SendLog(ctx context.Context, log api.HostLog) error
}

// Config configures a [Server]. All fields are required.
type Config struct {
	Root string // root directory; / except in tests
	Host string // host ID
	Name string // host name
	Disk Files
	Site Site
	// Reconcile and Conditions are the methods of fault.Agent. Reconcile receives the programs' alarms, and Conditions
	// returns all conditions of the host.
	Reconcile  func(source string, conditions []api.Condition)
	Conditions func() []api.Condition
	Log        *slog.Logger
}

// Server serves the socket of one host.
type Server struct {
	config   Config
	state    *state
	listener net.Listener // nil if listening failed

	raised, changed, logged chan struct{} // wake the publish, save and send loops

	saved int64 // version of the state on disk; used only by the goroutine that saves

	mu      sync.Mutex     // guards callers
	callers map[string]int // connections by name
}

// New returns a server with the state of the previous one. Programs can connect at once, and are answered when it
// runs. If it cannot listen, it still publishes the recovered state.
func New(config Config) *Server {
	s := &Server{
		config: config, state: open(filepath.Join(config.Root, journalFile), config.Disk, config.Log),
		callers: map[string]int{},
		raised:  make(chan struct{}, 1), changed: make(chan struct{}, 1), logged: make(chan struct{}, 1),
	}
	var err error
	s.listener, err = listen(filepath.Join(config.Root, api.NoticeSocket))
	if err != nil {
		config.Log.Error("cannot listen on the alarm socket; local programs cannot raise alarms", "error", err)
	}
	return s
}

// Run serves until ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	var loops, connections sync.WaitGroup
	loops.Go(func() { s.publish(ctx) })
	loops.Go(func() { s.save(ctx) })
	loops.Go(func() { s.send(ctx) })
	if s.listener != nil {
		defer context.AfterFunc(ctx, func() { s.listener.Close() })()
		s.accept(ctx, &connections)
		s.listener.Close() // a later close could unlink the next server's socket
	}
	<-ctx.Done()
	connections.Wait()
	loops.Wait()
	return s.write()
}

// listen returns the socket passed by systemd, or creates one.
func listen(path string) (net.Listener, error) {
	held, err := activation.Listeners()
	if err == nil && len(held) == 1 && held[0] != nil {
		return held[0], nil
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	return listener, os.Chmod(path, 0o666) // callers are authorized by their credentials
}

func (s *Server) accept(ctx context.Context, connections *sync.WaitGroup) {
	for ctx.Err() == nil {
		conn, err := s.listener.Accept()
		if err != nil {
			sleep.For(ctx, time.Second/10) // until file descriptors are available again
			continue
		}
		connections.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.SetReadDeadline(time.Now().Add(drainTimeout)) })()
			if unix, ok := conn.(*net.UnixConn); ok {
				s.serve(unix)
			}
		})
	}
}

// serve handles the notices of one connection. An unauthorized caller gets an error for each notice; closing the
// connection instead would kill it with SIGPIPE.
func (s *Server) serve(conn *net.UnixConn) {
	from, refusal := callerOf(conn, s.config.Root)
	if s.countConnection(from.name, 1) {
		defer s.countConnection(from.name, -1)
	} else {
		defer time.AfterFunc(excessConnectionTimeout, func() { conn.SetReadDeadline(time.Now()) }).Stop()
	}
	t := newNoticeConn(conn)
	for {
		n, err := t.next()
		switch {
		case n == nil:
			t.flush()
			return
		case refusal != nil:
			err = refusal
		case err == nil && n.Verb == api.ListAlarms:
			t.writeList(s.list(from, n))
		case err == nil:
			err = s.handle(from, n)
		}
		t.respond(err)
	}
}

// countConnection adds delta to a caller's connection count. It returns false if that would exceed the limit.
func (s *Server) countConnection(name string, delta int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delta > 0 && s.callers[name] >= maxCallerConnections {
		return false
	}
	s.callers[name] += delta
	if s.callers[name] == 0 {
		delete(s.callers, name)
	}
	return true
}

func (s *Server) handle(from *caller, n *api.Notice) error {
	if n.Program == "" && from.name != from.user {
		s.state.adopt(from.user, n)
	}
	err := s.state.handle(from.program(n), n, time.Now())
	if n.Program == "" && from.exited && err == nil {
		s.state.orphan(from.name, n)
	}
	for _, c := range []chan struct{}{s.raised, s.changed, s.logged} {
		wake(c)
	}
	return err
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// list returns the caller's own alarms or, on request, all conditions of the host.
func (s *Server) list(from *caller, n *api.Notice) []api.Notice {
	if n.Name != api.AllAlarms {
		return s.state.list(from.program(n))
	}
	all := s.state.list("")
	for _, c := range s.config.Conditions() {
		if c.Kind != custom {
			all = append(all, api.Notice{
				Verb: api.Raise, Name: c.Kind, Severity: c.Severity, Text: cmp.Or(c.Text, c.Entity), Since: c.Since,
			})
		}
	}
	return all
}
