package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Numbers of concurrent requests.
const (
	maxOfSite = 64
	// maxOfKind limits a host's journals, and separately its other requests, which forgotten journals must not block.
	maxOfKind = 4
)

// Broker is the controller side: it passes requests to hosts, and relays their responses.
type Broker struct {
	store   *store.Store
	timeout time.Duration
	log     *slog.Logger

	mu        sync.Mutex                // guards the fields below
	queues    map[string]chan *Exchange // unbuffered, by host ID
	exchanges map[string]*Exchange      // exchanges in progress, by request ID
}

// NewBroker returns a broker. timeout is the time for a host to accept a request, and again to start its response; it
// is 10 seconds if zero. log may be nil.
func NewBroker(s *store.Store, timeout time.Duration, log *slog.Logger) *Broker {
	return &Broker{
		store: s, timeout: cmp.Or(timeout, 10*time.Second), log: cmp.Or(log, slog.New(slog.DiscardHandler)),
		queues: map[string]chan *Exchange{}, exchanges: map[string]*Exchange{},
	}
}

// Call is an operator's request to a host.
type Call struct {
	Host    string // name or ID
	Action  string // for errors, such as "read the journal of"
	Request api.RemoteRequest
	By      store.Actor
	// Audit records the call before the host receives it; nil: the call is not recorded.
	Audit func(*store.Tx, *api.Host)
}

// readsJournal reports whether a request is for the system's journal. Release 0.4 takes every request for that.
func readsJournal(r *api.RemoteRequest) bool {
	return !r.Recordings && !r.DiskUsage && r.Ping == nil && r.Capture == nil && r.Shell == nil
}

func (c *Call) failure(h *api.Host, reason, hint string) error {
	detail := fmt.Sprintf("cannot %s host %s: %s", c.Action, h.Name, reason)
	return &api.Problem{Kind: api.Conflict, Detail: detail, Hint: hint}
}

// Open passes a call to its host, and returns when the host has started to respond. The exchange lasts until ctx ends,
// so the caller must cancel ctx.
func (b *Broker) Open(ctx context.Context, call Call) (*Exchange, error) {
	h, err := b.admit(ctx, &call)
	if err != nil {
		return nil, err
	}
	call.Request.ID = rand.Text()
	e := newExchange(ctx, h, call.Request)
	if err := b.register(&call, e); err != nil {
		return nil, err
	}
	return e, b.dispatch(ctx, &call, e)
}

// admit resolves the host, checks that it can respond, and audits the call. Without quorum, the call is logged instead.
func (b *Broker) admit(ctx context.Context, call *Call) (h *api.Host, err error) {
	stale := b.store.Stale(ctx)
	find := func(tx *store.Tx) error {
		h, err = store.FindHost(tx, call.Host)
		switch {
		case err != nil:
			return err
		case h.Phase != api.InService:
			return call.failure(h, fmt.Sprintf("it has not booted from its disk yet (phase %s)", h.Phase),
				"wait until roost host list shows it in service")
		case h.Availability == api.Offline && !stale: // a stale record may be out of date
			return call.failure(h, "it is offline, "+h.Reason, "")
		case !readsJournal(&call.Request) && !h.IsCurrent():
			return call.failure(h, "it runs an earlier release of Roost", "update the host first")
		}
		return nil
	}
	if err := b.store.View(ctx, find); err != nil || call.Audit == nil {
		return h, err
	}
	if stale {
		b.log.Warn("cannot audit a request to a host without quorum",
			"action", call.Action, "host", h.Name, "operator", call.By.Name, "source", call.By.Source)
		return h, nil
	}
	_, err = b.store.Update(ctx, func(tx *store.Tx) error {
		call.Audit(tx, h)
		return nil
	})
	return h, err
}

// register adds an exchange, and forgets those that have ended.
func (b *Broker) register(call *Call, e *Exchange) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	ofHost := 0 // exchanges with the same host and the same share
	isJournal := readsJournal(&e.request)
	for id, other := range b.exchanges {
		if other.ctx.Err() != nil {
			delete(b.exchanges, id)
		} else if other.Host.ID == e.Host.ID && readsJournal(&other.request) == isJournal {
			ofHost++
		}
	}
	if len(b.exchanges) >= maxOfSite {
		return api.Busy.Errorf("cannot %s host %s: %d requests to hosts are already in progress",
			call.Action, e.Host.Name, maxOfSite)
	}
	if isJournal && ofHost >= maxOfKind {
		return call.failure(e.Host, fmt.Sprintf("it already has %d readers", ofHost),
			"stop following it in another browser tab or terminal")
	}
	if ofHost >= maxOfKind {
		return call.failure(e.Host, fmt.Sprintf("it already serves %d tests, captures or shells", ofHost),
			"end one of them, or try again later; roost audit shows whose they are")
	}
	b.exchanges[e.request.ID] = e
	return nil
}

// queue returns the channel that passes requests to a host's long poll.
func (b *Broker) queue(host string) chan *Exchange {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.queues[host] == nil {
		b.queues[host] = make(chan *Exchange)
	}
	return b.queues[host]
}

// dispatch passes the request to the host and waits for it to start sending.
func (b *Broker) dispatch(ctx context.Context, call *Call, e *Exchange) error {
	timeout := time.NewTimer(b.timeout)
	defer timeout.Stop()
	select {
	case b.queue(e.Host.ID) <- e:
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		if b.store.Stale(ctx) {
			return call.failure(e.Host, "it is not connected to this controller", "")
		}
		return call.failure(e.Host, "the host is not polling for requests",
			"if it has just started, try again in a minute")
	}
	timeout.Reset(b.timeout)
	select {
	case <-e.started:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		return call.failure(e.Host, "it does not respond", "")
	}
}

// Await waits up to d for the next request to a host, and returns nil if there is none.
func (b *Broker) Await(ctx context.Context, host string, d time.Duration) *api.RemoteRequest {
	timer := time.NewTimer(sleep.AlignToSecond(time.Now(), d))
	defer timer.Stop()
	select {
	case e := <-b.queue(host):
		return &e.request
	case <-ctx.Done():
	case <-timer.C:
	}
	return nil
}

// Receive relays a host's response to a request, and returns when that or the exchange ends.
func (b *Broker) Receive(ctx context.Context, host, id string, conn Conn) error {
	b.mu.Lock()
	e := b.exchanges[id]
	b.mu.Unlock()
	if e == nil || e.Host.ID != host || e.ctx.Err() != nil || e.claimed.Swap(true) {
		return api.Gone.Errorf("cannot accept the response: the operator has disconnected")
	}
	e.relay(ctx, conn)
	return nil
}
