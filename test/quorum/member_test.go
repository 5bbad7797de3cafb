package quorum

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/api/poll"
	"roost/appliance/component"
	"roost/appliance/control"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/service/reroute"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const memberVariable = "ROOST_QUORUM_MEMBER"

// TestMain runs this binary as a member of the store when a test asks for it.
func TestMain(m *testing.M) {
	if text := os.Getenv(memberVariable); text != "" {
		err := beMember(text)
		fmt.Fprintln(os.Stderr, "ended:", err)
		if errors.Is(err, errAway) {
			os.Exit(statusAway)
		}
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// errand is what the process of a member is told.
type errand struct {
	Name, Dir  string
	URL, Votes string        // of its peer port; directory of its certificate
	Socket     string        // answers clients
	Gateway    string        // socket for Kubernetes, in TestLargeWrites
	Notes      string        // file of what it believed and did, as JSON of note
	Clock      time.Duration // how wrong its clock is at the start
	Join       map[string]string
	Witness    bool
	Networks   map[string]*spec.Config // of all hosts, in TestTwoNetworks
}

// errAway ends a member that has put its data away and needs a new place among the others.
var errAway = errors.New("its data are put away")

const statusAway = 3 // of a process that ends with errAway

// A note is written at once, so that it outlives the process.
type note struct {
	At    int64 // moment
	Host  string
	Epoch int64 // in which the process believes to be the active controller
	Takes bool  // it has begun to believe so
}

// moment is the same clock for all processes of a computer. It has no date, and nobody sets it.
func moment() int64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		panic(err)
	}
	return now.Nano()
}

// The records that clients and active controllers write.
type (
	register struct{ Value string }
	element  struct{ Value string }
	tail     struct { // of the list
		Count int
		Last  string
	}
	effect struct { // something that only the active controller may do
		Epoch int64
		Host  string
	}
)

var (
	registers = store.TableOf[register]("register")
	elements  = store.TableOf[element]("element")
	tails     = store.TableOf[tail]("tail")
	effects   = store.TableOf[effect]("effect")
)

type request struct {
	Do         string
	Key, Value string
	Time       time.Duration
	Schema     int // of the request for a place
	Poll       *api.Poll
}

type answer struct {
	Value   string `json:",omitempty"`
	Count   int    `json:",omitempty"`
	Refused bool   `json:",omitempty"` // nothing was changed
	Error   string `json:",omitempty"`
	Other   string `json:",omitempty"` // URL of the active controller

	Active  *store.Active  `json:",omitempty"`
	Members []store.Member `json:",omitempty"`
	List    []string       `json:",omitempty"`

	Join    map[string]string `json:",omitempty"` // others, for a member that has a place now
	Poll    *api.PollResponse `json:",omitempty"`
	Effects []effect          `json:",omitempty"`
}

// member is one within its own process.
type member struct {
	errand
	store *store.Store
	votes *quorum.Manager
	hub   *poll.Server[reroute.Status, reroute.Orders]
	clock atomic.Int64
	disk  atomic.Int64 // for how long each flush of the disk waits, in nanoseconds

	mu    sync.Mutex // guards notes
	notes *json.Encoder
}

func beMember(text string) error {
	m := &member{}
	if err := json.Unmarshal([]byte(text), &m.errand); err != nil {
		return err
	}
	m.clock.Store(int64(m.Clock))
	notes, err := os.OpenFile(m.Notes, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	m.notes = json.NewEncoder(notes)
	if err := delayFlushes(&m.disk); err != nil {
		return err
	}
	config := m.config()
	config.Existing = true
	config.Now = func() time.Time { return time.Now().Add(time.Duration(m.clock.Load())) }
	config.Log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	if m.Gateway != "" {
		control.LimitMemory()
	} else {
		config.Quota = 64 << 20 // so that it runs full, too
	}
	if m.Networks != nil {
		config.Existing = false
		if err := m.startAgent(config.Log); err != nil {
			return err
		}
	}
	m.store, err = store.Open(context.Background(), config)
	if errors.Is(err, store.ErrNotMember) || errors.Is(err, store.ErrLost) {
		return errors.Join(err, errAway, store.MoveAside(m.Dir, time.Now()))
	}
	if err != nil {
		return err
	}
	if m.Witness {
		go m.store.YieldLeadership(context.Background())
	} else if m.Networks != nil {
		go m.store.Lead(context.Background(), m.runManager)
	} else if err := m.control(config.Log); err != nil {
		return err
	}
	if m.Gateway != "" {
		if err := m.serveGateway(); err != nil {
			return err
		}
	}
	if err := os.Remove(m.Socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", m.Socket)
	if err != nil {
		return err
	}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go m.serve(c)
		}
	}()
	return <-m.store.Failed()
}

// control runs what a controller has beside its store.
func (m *member) control(log *slog.Logger) error {
	secrets := component.Secrets{} // its certificates are not used: all members have the same
	if _, err := (quorum.Authority{}).EnsureSecrets(secrets, &api.Site{Name: "lab"}, time.Now()); err != nil {
		return err
	}
	m.votes = quorum.New(quorum.Config{
		Store: m.store, Host: m.Name, Log: log,
		Secrets: func(context.Context) (component.Secrets, error) { return secrets, nil },
		Encrypt: func(ctx context.Context) error { return m.store.EnableEncryption(ctx, readers()) },
	})
	go m.store.Lead(context.Background(), m.lead)
	return nil
}

// readers are all controllers.
func readers() map[string]func([]byte) ([]byte, error) {
	return map[string]func([]byte) ([]byte, error){"all": func(key []byte) ([]byte, error) { return key, nil }}
}

// config says how the store of a host is opened.
func (e *errand) config() store.Config {
	out := store.Config{Dir: e.Dir, Name: e.Name, Witness: e.Witness}
	out.Peer = &store.Peer{URL: e.URL, Dir: e.Votes, Join: e.Join}
	if !e.Witness {
		out.Host = e.Name
		out.URL = "https://" + e.Name
		out.Unlock = func(keys map[string][]byte) ([]byte, error) { return keys["all"], nil }
	}
	return out
}

const (
	beliefEvery = 100 * time.Millisecond
	effectEvery = 50 * time.Millisecond
	placesEvery = time.Second
	patience    = 3 * time.Second // of a request
)

// lead notes that this process believes to be active as long as it does, and has effects all the while.
func (m *member) lead(ctx context.Context, active store.Active) {
	m.note(active.Epoch, true)
	var wait sync.WaitGroup
	defer wait.Wait()
	wait.Go(func() {
		every(ctx, beliefEvery, func() { m.note(active.Epoch, false) })
	})
	wait.Go(func() {
		every(ctx, placesEvery, func() {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			_ = m.votes.Ensure(ctx) // likewise
		})
	})
	every(ctx, effectEvery, func() {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		_, _ = m.store.Update(ctx, func(tx *store.Tx) error { // it may fail, and is tried again
			effects.PutAs(tx, tx.NextID(), &effect{active.Epoch, m.Name})
			return nil
		})
	})
}

func every(ctx context.Context, pause time.Duration, f func()) {
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f()
		}
	}
}

func (m *member) note(epoch int64, takes bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.notes.Encode(note{moment(), m.Name, epoch, takes}); err != nil {
		panic(err)
	}
}

// serve answers requests, one a line.
func (m *member) serve(c net.Conn) {
	defer c.Close()
	in := json.NewDecoder(bufio.NewReader(c))
	out := json.NewEncoder(c)
	for {
		var r request
		if in.Decode(&r) != nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		a, err := m.do(ctx, r)
		cancel()
		if err != nil {
			a = answer{Error: err.Error(), Refused: api.Misdirected.In(err) || api.Busy.In(err)}
			var p *api.Problem
			if errors.As(err, &p) {
				a.Other = p.Controller
			}
		}
		if out.Encode(a) != nil {
			return
		}
	}
}

func (m *member) do(ctx context.Context, r request) (a answer, err error) {
	if m.Witness && !slices.Contains([]string{"members", "clock", "disk"}, r.Do) {
		return a, api.Busy.Errorf("a witness serves nobody")
	}
	switch r.Do {
	case "read":
		err = m.store.View(ctx, func(tx *store.Tx) error { a.Value = read(tx, r.Key); return nil })
	case "swap":
		_, err = m.store.Update(ctx, func(tx *store.Tx) error {
			a.Value = read(tx, r.Key)
			registers.PutAs(tx, r.Key, &register{r.Value})
			return nil
		})
	case "append":
		_, err = m.store.Update(ctx, func(tx *store.Tx) error {
			end := endOf(tx)
			elements.PutAs(tx, tx.NextID(), &element{r.Value})
			tails.PutAs(tx, "list", &tail{end.Count + 1, r.Value})
			return nil
		})
	case "length":
		err = m.store.View(ctx, func(tx *store.Tx) error {
			end := endOf(tx)
			a.Count = end.Count
			a.Value = end.Last
			return nil
		})
	case "all":
		err = m.store.View(ctx, func(tx *store.Tx) error {
			for _, e := range elements.List(tx) {
				a.List = append(a.List, e.Value)
			}
			for _, e := range effects.List(tx) {
				a.Effects = append(a.Effects, *e)
			}
			return nil
		})
	case "members":
		a.Members = m.store.Members(ctx)
		a.Active, err = m.store.Active(ctx)
	case "handover":
		err = m.store.Handover(ctx, "")
	case "clock":
		m.clock.Store(int64(r.Time))
	case "disk":
		m.disk.Store(int64(r.Time))
	case "poll", "invite", "promote", "configure":
		return m.administer(ctx, r)
	case "join":
		a.Join, err = m.admit(ctx, r.Key, r.Value, r.Schema)
	default:
		err = fmt.Errorf("cannot do %q", r.Do)
	}
	return a, err
}

// admit returns the other members to a host that has lost its data; none while there is no place for it.
func (m *member) admit(ctx context.Context, host, address string, schema int) (map[string]string, error) {
	_, request, err := certificate.NewRequest()
	if err != nil {
		return nil, err
	}
	place, err := m.votes.Join(ctx, host, &api.MemberRequest{Schema: schema, Request: request}, address)
	if err != nil || place == nil {
		return nil, err
	}
	return place.Members, nil
}

func read(tx *store.Tx, key string) string {
	if r := registers.Get(tx, key); r != nil {
		return r.Value
	}
	return ""
}

func endOf(tx *store.Tx) tail {
	if end := tails.Get(tx, "list"); end != nil {
		return *end
	}
	return tail{}
}
