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
)

const (
	savedFile   = "notices.jsonl"
	journalFile = "run/roost/notices.jsonl"

	connectionsOfCaller = 32                    // that may stay open
	visit               = 2 * time.Second       // for further ones: many wait when the daemon was away
	leaving             = 20 * time.Millisecond // at the end, for what was written already
)

// Files stores small files so that they survive a power loss; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// Site is where messages go; client.Client is one.
type Site interface {
	SendLog(ctx context.Context, log api.HostLog) error
}

// Config of a server. All is needed.
type Config struct {
	Root string // / on a machine
	Host string // id
	Name string // of the host
	Disk Files
	Site Site
	// Settle and Wrong are those of fault.Agent: what programs raised goes there, and all that is wrong on the host
	// comes from there
	Settle func(source string, wrong []api.Condition)
	Wrong  func() []api.Condition
	Log    *slog.Logger
}

// Server serves the socket of one host.
type Server struct {
	config   Config
	book     *book
	listener net.Listener // nil: there is none

	raised, kept, logged chan struct{} // hold a token when there may be something to pass on, to save and to send

	saved int64 // version of the book that the disk has; of the one goroutine that saves

	mu      sync.Mutex     // guards callers
	callers map[string]int // connections by name
}

// New makes a server that goes on from where the one before it ended. Programs can write from now on, and are answered
// when it runs. Where it cannot listen, what they reported before is passed on all the same.
func New(config Config) *Server {
	s := &Server{
		config: config, book: open(filepath.Join(config.Root, journalFile), config.Disk, config.Log),
		callers: map[string]int{},
		raised:  make(chan struct{}, 1), kept: make(chan struct{}, 1), logged: make(chan struct{}, 1),
	}
	var err error
	if s.listener, err = listen(filepath.Join(config.Root, api.NoticeSocket)); err != nil {
		config.Log.Error("programs of this host cannot report anything", "error", err)
	}
	return s
}

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	var loops, connections sync.WaitGroup
	loops.Go(func() { s.pass(ctx) })
	loops.Go(func() { s.save(ctx) })
	loops.Go(func() { s.send(ctx) })
	if s.listener != nil {
		defer context.AfterFunc(ctx, func() { s.listener.Close() })()
		s.accept(ctx, &connections)
		s.listener.Close() // or its file could be removed after the next server has made it anew
	}
	<-ctx.Done()
	connections.Wait()
	loops.Wait()
	return s.write()
}

// listen takes over the socket that systemd holds, or makes one.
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
	return listener, os.Chmod(path, 0o666) // the kernel says who writes
}

func (s *Server) accept(ctx context.Context, connections *sync.WaitGroup) {
	for ctx.Err() == nil {
		conn, err := s.listener.Accept()
		if err != nil {
			pause(ctx, time.Second/10) // until there are file descriptors again, or ctx has ended
			continue
		}
		connections.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.SetReadDeadline(time.Now().Add(leaving)) })()
			if unix, ok := conn.(*net.UnixConn); ok {
				s.serve(unix)
			}
		})
	}
}

// serve answers the notices of one connection. A caller that may not write is told so for each: if the connection were
// closed, the next write would end a program that does not expect that.
func (s *Server) serve(conn *net.UnixConn) {
	who, refusal := callerOf(conn, s.config.Root)
	if s.enter(who.name, 1) {
		defer s.enter(who.name, -1)
	} else {
		defer time.AfterFunc(visit, func() { conn.SetReadDeadline(time.Now()) }).Stop()
	}
	t := newTalk(conn)
	for {
		n, err := t.next()
		switch {
		case n == nil:
			t.flush()
			return
		case refusal != nil:
			err = refusal
		case err == nil && n.Verb == api.Ask:
			t.tell(s.list(who, n))
		case err == nil:
			err = s.take(who, n)
		}
		t.answer(err)
	}
}

// enter counts connections, and reports whether one more may stay.
func (s *Server) enter(name string, more int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if more > 0 && s.callers[name] >= connectionsOfCaller {
		return false
	}
	if s.callers[name] += more; s.callers[name] == 0 {
		delete(s.callers, name)
	}
	return true
}

func (s *Server) take(who *caller, n *api.Notice) error {
	if n.Program == "" && who.name != who.user {
		s.book.adopt(who.user, n)
	}
	err := s.book.take(who.program(n), n, time.Now())
	if n.Program == "" && who.ended && err == nil {
		s.book.orphan(who.name, n)
	}
	for _, c := range []chan struct{}{s.raised, s.kept, s.logged} {
		nudge(c)
	}
	return err
}

func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// list returns the alarms that a program asks for: its own, or all that is wrong on this host.
func (s *Server) list(who *caller, n *api.Notice) []api.Notice {
	if n.Name != api.Everything {
		return s.book.list(who.program(n))
	}
	all := s.book.list("")
	for _, c := range s.config.Wrong() {
		if c.Kind != custom {
			all = append(all, api.Notice{
				Verb: api.Raise, Name: c.Kind, Severity: c.Severity, Text: cmp.Or(c.Text, c.Entity), Since: c.Since,
			})
		}
	}
	return all
}
