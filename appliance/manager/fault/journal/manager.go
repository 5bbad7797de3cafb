package journal

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Limits bounds a single read.
type Limits struct {
	Bytes  int           // 64 MiB when zero
	Time   time.Duration // time for reading existing lines; 15 minutes when zero
	Follow time.Duration // time for following the journal; 12 hours when zero
	Host   time.Duration // time for the host to accept the request, and again to start sending; 10 seconds when zero
}

// Manager is the controller side: it relays journals from hosts to operators.
type Manager struct {
	store  *store.Store
	limits Limits

	mu       sync.Mutex               // guards the fields below
	queues   map[string]chan *session // unbuffered, by host ID
	sessions map[string]*session      // sessions by request ID
}

// session is one read in progress.
type session struct {
	api.JournalRequest
	host      string
	readerCtx context.Context // canceled when the reader disconnects
	started   chan struct{}
	once      sync.Once
	lines     chan []byte // lines from the host; closed at the end
	err       error       // error of the host's stream; valid after lines is closed
}

// maxSessions is the number of concurrent reads on a site.
const maxSessions = 64

// New returns a manager.
func New(s *store.Store, limits Limits) *Manager {
	if limits.Bytes == 0 {
		limits.Bytes = 64 << 20
	}
	for _, d := range []struct {
		limit *time.Duration
		value time.Duration
	}{{&limits.Time, 15 * time.Minute}, {&limits.Follow, 12 * time.Hour}, {&limits.Host, 10 * time.Second}} {
		if *d.limit == 0 {
			*d.limit = d.value
		}
	}
	return &Manager{store: s, limits: limits, queues: map[string]chan *session{}, sessions: map[string]*session{}}
}

// Read requests journal lines from a host and calls each with every line, an [api.JournalLine] in JSON with a trailing
// newline. more is true if the next line is already available. Read returns an error only if it has delivered no line.
func (m *Manager) Read(
	ctx context.Context, by store.Actor, ref string, q *api.JournalQuery, each func(line []byte, more bool) error,
) error {
	if err := q.Validate(); err != nil {
		return err
	}
	h, err := m.permit(ctx, by, ref, q)
	if err != nil {
		return err
	}
	limit := m.limits.Time
	if q.Follow {
		limit = m.limits.Follow
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	r := &session{
		JournalRequest: api.JournalRequest{ID: rand.Text(), Query: *q}, host: h.ID, readerCtx: ctx,
		started: make(chan struct{}), lines: make(chan []byte),
	}
	if err := m.register(r); err != nil {
		return err
	}
	defer m.unregister(r)
	if err := m.dispatch(ctx, r, h); err != nil {
		return err
	}
	return m.relay(ctx, r, limit, each)
}

// permit resolves the host, checks that it can respond, and audits the read. Without quorum the audit record cannot be
// stored.
func (m *Manager) permit(
	ctx context.Context, by store.Actor, ref string, q *api.JournalQuery,
) (h *api.Host, err error) {
	stale := m.store.Stale(ctx)
	check := func(tx *store.Tx) error {
		h, err = store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		switch {
		case h.Phase != api.InService:
			return api.Conflict.Errorf("cannot read the journal of host %s: it has not booted from its disk yet "+
				"(phase %s); wait until roost host list shows it in service", h.Name, h.Phase)
		case h.Availability == api.Offline && !stale: // a stale record may be out of date
			return api.Conflict.Errorf("cannot read the journal of host %s: it is offline, %s", h.Name, h.Reason)
		}
		subject := strings.Join(q.Units, " ") + q.Component
		if subject == "" {
			subject = "all"
		}
		tx.AuditAccess(by, "read journal of host", "host/"+h.ID, "name "+h.Name+", "+subject)
		return nil
	}
	if stale {
		err = m.store.View(ctx, check)
	} else {
		_, err = m.store.Update(ctx, check)
	}
	return h, err
}

func (m *Manager) register(r *session) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.sessions) >= maxSessions {
		return api.Busy.Errorf("cannot read journal: %d reads are already in progress", maxSessions)
	}
	readers := 0
	for _, other := range m.sessions {
		if other.host == r.host {
			readers++
		}
	}
	if readers >= maxReaders {
		return &api.Problem{
			Kind: api.Conflict, Detail: fmt.Sprintf("cannot read journal: the host already has %d readers", readers),
			Hint: "stop following it in another browser tab or terminal",
		}
	}
	m.sessions[r.ID] = r
	return nil
}

func (m *Manager) unregister(r *session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.sessions, r.ID)
}

// queue returns the channel that passes requests to a host's long poll.
func (m *Manager) queue(host string) chan *session {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.queues[host] == nil {
		m.queues[host] = make(chan *session)
	}
	return m.queues[host]
}

// dispatch passes the request to the host and waits for it to start sending.
func (m *Manager) dispatch(ctx context.Context, r *session, h *api.Host) error {
	timeout := time.NewTimer(m.limits.Host)
	defer timeout.Stop()
	select {
	case m.queue(h.ID) <- r:
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		if m.store.Stale(ctx) {
			return api.Conflict.Errorf("cannot read the journal of host %s: it is not connected to this controller",
				h.Name)
		}
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot read the journal of host " + h.Name + ": the host is not polling for journal requests",
			Hint:   "if it has just started, try again in a minute",
		}
	}
	timeout.Reset(m.limits.Host)
	select {
	case <-r.started:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		return api.Conflict.Errorf("cannot read the journal of host %s: it does not respond", h.Name)
	}
}

// relay forwards lines until they end or a limit is reached.
func (m *Manager) relay(ctx context.Context, r *session, limit time.Duration, each func([]byte, bool) error) error {
	cut := func(why string) error {
		line, err := json.Marshal(&api.JournalLine{Truncated: why})
		if err == nil {
			_ = each(append(line, '\n'), false) // fails only if the reader has disconnected
		}
		return err
	}
	remaining := m.limits.Bytes
	var next []byte
	for {
		line := next
		ok := next != nil
		if !ok {
			select {
			case line, ok = <-r.lines:
			case <-ctx.Done():
				if errors.Is(ctx.Err(), context.DeadlineExceeded) {
					return cut(fmt.Sprintf("the time limit of %s was reached", limit))
				}
				return cut("the controller is stopping or restarting for an update")
			}
		}
		if !ok {
			if r.err != nil {
				return cut("the host's stream was interrupted: " + r.err.Error())
			}
			return nil
		}
		remaining -= len(line)
		if remaining < 0 {
			return cut(fmt.Sprintf("the size limit of %d MB was reached; request fewer lines", m.limits.Bytes>>20))
		}
		next = nil
		select {
		case next = <-r.lines: // nil if closed, which the next receive detects
		default:
		}
		if err := each(line, next != nil); err != nil {
			return nil // the reader has disconnected
		}
	}
}

// Await waits up to d for the next request for a host's journal, and returns nil if there is none.
func (m *Manager) Await(ctx context.Context, host string, d time.Duration) *api.JournalRequest {
	timer := time.NewTimer(sleep.AlignToSecond(time.Now(), d))
	defer timer.Stop()
	select {
	case r := <-m.queue(host):
		return &r.JournalRequest
	case <-ctx.Done():
	case <-timer.C:
	}
	return nil
}

// Receive relays the lines that a host sends, and returns when they end. If the reader disconnects first, it calls
// stop, which must make reading from lines fail.
func (m *Manager) Receive(ctx context.Context, host, id string, lines io.Reader, stop func()) error {
	m.mu.Lock()
	r := m.sessions[id]
	m.mu.Unlock()
	first := false
	if r != nil && r.host == host {
		r.once.Do(func() { first = true })
	}
	if !first {
		return api.Gone.Errorf("cannot accept journal: the reader has disconnected")
	}
	defer context.AfterFunc(r.readerCtx, stop)()
	defer context.AfterFunc(ctx, stop)()
	defer close(r.lines)
	close(r.started)
	in := bufio.NewReaderSize(lines, 64<<10)
	for {
		line, err := readLine(in)
		if err != nil && err != io.EOF {
			r.err = err
			return nil
		}
		if len(line) > 0 {
			select {
			case r.lines <- line:
			case <-r.readerCtx.Done():
				return nil
			}
		}
		if err != nil {
			return nil
		}
	}
}

var errTooLong = fmt.Errorf("a line has more than %d MB", maxEntrySize>>20)

// readLine reads one line including its newline. It discards an incomplete last line.
func readLine(in *bufio.Reader) (line []byte, err error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == bufio.ErrBufferFull && len(line) < maxEntrySize:
			continue
		case err == bufio.ErrBufferFull:
			return nil, errTooLong
		case err != nil:
			return nil, err
		}
		return line, nil
	}
}
