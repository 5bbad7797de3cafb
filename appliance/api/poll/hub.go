// Package poll exchanges status and orders between hosts and the active controller without delay. Reports do the same
// every five seconds and after the health gates, which is too slow for a failover.
//
// For each topic, a host's [Loop] keeps one request open at the manager's [Hub]. The host replaces the request when
// its status changes, and the hub responds when the host's orders change. Both are declarative, so a lost message is
// harmless.
//
// Promises: a status never replaces a newer one of the same daemon; a host ignores the orders of a controller once it
// has seen a later epoch.
package poll

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// Interval is the longest time for which the hub holds a request, and so the longest between two of a live host.
const Interval = 10 * time.Second

// Received is the last status of a host.
type Received[S any] struct {
	BootID string
	At     time.Time // arrival of the request
	Status S         // shared; it must not be modified
}

// Hub is the site's end of a topic whose status has the type S, and whose orders have the type O.
type Hub[S, O any] struct {
	changed chan struct{}

	mu       sync.Mutex // guards the fields below
	epoch    int64
	hosts    map[string]*peer
	received map[string]Received[S]
}

// peer is the exchange with one host.
type peer struct {
	last     api.Poll
	response api.PollResponse
	wake     chan struct{} // closed to end the open request
}

func (p *peer) release() {
	close(p.wake)
	p.wake = make(chan struct{})
}

// NewHub returns a hub without orders.
func NewHub[S, O any]() *Hub[S, O] {
	h := &Hub[S, O]{changed: make(chan struct{}, 1)}
	h.Reset(0)
	return h
}

// Reset drops all status and orders, and ends the open requests. A manager calls it with its epoch when its controller
// becomes active, and with 0 when that ends.
func (h *Hub[S, O]) Reset(epoch int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.hosts {
		p.response = api.PollResponse{}
		p.release()
	}
	h.epoch, h.hosts, h.received = epoch, map[string]*peer{}, map[string]Received[S]{}
}

// Changed receives a value after a host's status has changed.
func (h *Hub[S, O]) Changed() <-chan struct{} { return h.changed }

// Statuses returns the last status of each host, by host ID.
func (h *Hub[S, O]) Statuses() map[string]Received[S] {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.received)
}

// Publish sets the orders of a host. The decision behind them must be committed to the store first.
func (h *Hub[S, O]) Publish(host string, orders O) error {
	b, err := json.Marshal(orders)
	if err != nil {
		return err
	}
	digest := images.DigestOf(b).Hex()
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.peer(host); p.response.Digest != digest {
		p.response = api.PollResponse{Epoch: h.epoch, Digest: digest, Orders: b}
		p.release()
	}
	return nil
}

// Probe ends the open request of a host. A live host sends the next one at once.
func (h *Hub[S, O]) Probe(host string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.peer(host).release()
}

// Serve records the status in a request, and waits for other orders than the host has.
func (h *Hub[S, O]) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	received := Received[S]{BootID: in.BootID, At: time.Now()}
	if err := json.Unmarshal(in.Status, &received.Status); err != nil {
		return nil, api.Invalid.Errorf("cannot read the status: %v", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peer(host)
	if in.Session == p.last.Session && in.Sequence < p.last.Sequence {
		return &api.PollResponse{}, nil
	}
	if in.Session != p.last.Session || string(in.Status) != string(p.last.Status) {
		signal(h.changed)
	}
	p.last, h.received[host] = *in, received
	if wake := p.wake; p.response.Digest == "" || p.response.Digest == in.Digest {
		h.mu.Unlock()
		select {
		case <-wake:
		case <-ctx.Done():
		case <-time.After(time.Until(received.At.Add(Interval).Truncate(time.Second))): // many hosts, one wakeup
		}
		h.mu.Lock()
	}
	if p.response.Digest == in.Digest {
		return &api.PollResponse{Epoch: p.response.Epoch}, nil
	}
	return new(p.response), nil
}

func (h *Hub[S, O]) peer(host string) *peer {
	if h.hosts[host] == nil {
		h.hosts[host] = &peer{wake: make(chan struct{})}
	}
	return h.hosts[host]
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
