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
)

// Limits of what one reader gets.
type Limits struct {
	Bytes  int           // 64 MiB when zero
	Time   time.Duration // to read what is there; 15 minutes when zero
	Follow time.Duration // for who follows the journal; 12 hours when zero
	Host   time.Duration // for the host to take the request, and to begin its answer; 10 seconds when zero
}

// Manager is the half on the site.
type Manager struct {
	store  *store.Store
	limits Limits

	mu       sync.Mutex               // guards the fields below
	asked    map[string]chan *reading // by host; a request goes from hand to hand
	readings map[string]*reading      // by id
}

// reading is one operator who reads.
type reading struct {
	api.JournalRequest
	host  string
	gone  context.Context // ends with the reader
	begun chan struct{}
	once  sync.Once
	lines chan []byte // as the host sends them; closed at the end
	err   error       // of the host's part; read after lines is closed
}

// most is how many journals are read at once on a site.
const most = 64

// New makes a manager.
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
	return &Manager{store: s, limits: limits, asked: map[string]chan *reading{}, readings: map[string]*reading{}}
}

// Read asks a host for lines of its journal and hands them over, each a [api.JournalLine] as JSON, with its line feed.
// more says whether the next one is here already. It returns an error only when nothing was handed over.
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
	r := &reading{
		JournalRequest: api.JournalRequest{ID: rand.Text(), Query: *q}, host: h.ID, gone: ctx,
		begun: make(chan struct{}), lines: make(chan []byte),
	}
	if err := m.enter(r); err != nil {
		return err
	}
	defer m.leave(r)
	if err := m.hand(ctx, r, h); err != nil {
		return err
	}
	return m.pass(ctx, r, limit, each)
}

// permit finds the host, says why it cannot answer, and notes who reads. Without quorum nothing can be noted.
func (m *Manager) permit(
	ctx context.Context, by store.Actor, ref string, q *api.JournalQuery,
) (h *api.Host, err error) {
	stale := m.store.Stale(ctx)
	check := func(tx *store.Tx) error {
		if h, err = store.FindHost(tx, ref); err != nil {
			return err
		}
		switch {
		case h.Phase != api.InService:
			return api.Conflict.Errorf("cannot read the journal of host %s: it is %s", h.Name, h.Phase)
		case h.Availability == api.Offline && !stale: // else it may be back
			return api.Conflict.Errorf("cannot read the journal of host %s: it is offline, %s", h.Name, h.Reason)
		}
		what := strings.Join(q.Units, " ") + q.Component
		if what == "" {
			what = "all"
		}
		tx.AuditAccess(by, "read journal of host", "host/"+h.ID, "name "+h.Name+", "+what)
		return nil
	}
	if stale {
		err = m.store.View(ctx, check)
	} else {
		_, err = m.store.Update(ctx, check)
	}
	return h, err
}

func (m *Manager) enter(r *reading) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.readings) >= most {
		return api.Busy.Errorf("cannot read journal: %d are read at this moment", most)
	}
	m.readings[r.ID] = r
	return nil
}

func (m *Manager) leave(r *reading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.readings, r.ID)
}

// door is where requests for a host change hands.
func (m *Manager) door(host string) chan *reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.asked[host] == nil {
		m.asked[host] = make(chan *reading)
	}
	return m.asked[host]
}

// hand gives the request to the host and waits for the answer to begin.
func (m *Manager) hand(ctx context.Context, r *reading, h *api.Host) error {
	patience := time.NewTimer(m.limits.Host)
	defer patience.Stop()
	select {
	case m.door(h.ID) <- r:
	case <-ctx.Done():
		return ctx.Err()
	case <-patience.C:
		if m.store.Stale(ctx) {
			return api.Conflict.Errorf("cannot read the journal of host %s: it is not connected to this controller",
				h.Name)
		}
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot read the journal of host " + h.Name + ": the host does not ask whether anybody wants to",
			Hint:   "an older release does not; one that has just started will in a minute",
		}
	}
	patience.Reset(m.limits.Host)
	select {
	case <-r.begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-patience.C:
		return api.Conflict.Errorf("cannot read the journal of host %s: it does not answer", h.Name)
	}
}

// pass hands lines over until they end, or a limit is reached.
func (m *Manager) pass(ctx context.Context, r *reading, limit time.Duration, each func([]byte, bool) error) error {
	cut := func(why string) error {
		line, err := json.Marshal(&api.JournalLine{Cut: why})
		if err == nil {
			_ = each(append(line, '\n'), false) // else the reader is gone
		}
		return err
	}
	room := m.limits.Bytes
	var next []byte
	for {
		line, ok := next, next != nil
		if !ok {
			select {
			case line, ok = <-r.lines:
			case <-ctx.Done():
				if errors.Is(ctx.Err(), context.DeadlineExceeded) {
					return cut(fmt.Sprintf("the site passes a journal on for %s at most", limit))
				}
				return cut("the site's controller ends, or restarts into an update")
			}
		}
		if !ok {
			if r.err != nil {
				return cut("the host's answer broke off: " + r.err.Error())
			}
			return nil
		}
		if room -= len(line); room < 0 {
			return cut(fmt.Sprintf("the site passes on %d MB at most; ask for fewer lines", m.limits.Bytes>>20))
		}
		next = nil
		select {
		case next = <-r.lines: // nil at the end, which is then seen again
		default:
		}
		if err := each(line, next != nil); err != nil {
			return nil // the reader is gone
		}
	}
}

// Await gives a host the next request for its journal; nil when there is none in that time.
func (m *Manager) Await(ctx context.Context, host string, d time.Duration) *api.JournalRequest {
	timer := time.NewTimer(store.Gather(time.Now(), d))
	defer timer.Stop()
	select {
	case r := <-m.door(host):
		return &r.JournalRequest
	case <-ctx.Done():
	case <-timer.C:
	}
	return nil
}

// Take passes on what a host sends. It returns when that ends; stop is called when the reader is gone before, and must
// have lines fail.
func (m *Manager) Take(ctx context.Context, host, id string, lines io.Reader, stop func()) error {
	m.mu.Lock()
	r := m.readings[id]
	m.mu.Unlock()
	first := false
	if r != nil && r.host == host {
		r.once.Do(func() { first = true })
	}
	if !first {
		return api.Gone.Errorf("cannot take journal: nobody waits for it any more")
	}
	defer context.AfterFunc(r.gone, stop)()
	defer context.AfterFunc(ctx, stop)()
	defer close(r.lines)
	close(r.begun)
	in := bufio.NewReaderSize(lines, 64<<10)
	for {
		line, err := whole(in)
		if err != nil && err != io.EOF {
			r.err = err
			return nil
		}
		if len(line) > 0 {
			select {
			case r.lines <- line:
			case <-r.gone.Done():
				return nil
			}
		}
		if err != nil {
			return nil
		}
	}
}

// whole reads a line with its line feed. What has none is half a line, and left out.
func whole(in *bufio.Reader) (line []byte, err error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == bufio.ErrBufferFull && len(line) < longestRow:
			continue
		case err == bufio.ErrBufferFull:
			return nil, fmt.Errorf("a line has more than %d MB", longestRow>>20)
		case err != nil:
			return nil, err
		}
		return line, nil
	}
}
