// Package poll exchanges status and orders between hosts and the active controller without delay. Reports do the same
// every five seconds and after the health gates, which is too slow for a failover.
//
// For each topic, a host's [Loop] keeps one request open at the manager's [Server]. The host replaces the request when
// its status changes, and the server responds when the host's orders change. Both are declarative, so a lost message is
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

// Interval is the longest time for which the server holds a request, and so the longest between two of a live host.
const Interval = 10 * time.Second

// Received is the last status of a host.
type Received[S any] struct {
	BootID string
	At     time.Time // arrival of the request
	Status S         // shared; it must not be modified
}

// Server is the site's end of a topic whose status has the type S, and whose orders have the type O.
type Server[S, O any] struct {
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

// NewServer returns a server without orders.
func NewServer[S, O any]() *Server[S, O] {
	s := &Server[S, O]{changed: make(chan struct{}, 1)}
	s.Reset(0)
	return s
}

// Reset drops all status and orders, and ends the open requests. See [Topic].
func (s *Server[S, O]) Reset(epoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.hosts {
		p.response = api.PollResponse{}
		p.release()
	}
	s.epoch = epoch
	s.hosts = map[string]*peer{}
	s.received = map[string]Received[S]{}
}

// Changed receives a value after a host's status has changed.
func (s *Server[S, O]) Changed() <-chan struct{} { return s.changed }

// Statuses returns the last status of each host, by host ID.
func (s *Server[S, O]) Statuses() map[string]Received[S] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.received)
}

// Publish sets the orders of a host. The decision behind them must be committed to the store first.
func (s *Server[S, O]) Publish(host string, orders O) error {
	b, err := json.Marshal(orders)
	if err != nil {
		return err
	}
	digest := images.DigestOf(b).Hex()
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peer(host); p.response.Digest != digest {
		p.response = api.PollResponse{Epoch: s.epoch, Digest: digest, Orders: b}
		p.release()
	}
	return nil
}

// Probe ends the open request of a host. A live host sends the next one at once.
func (s *Server[S, O]) Probe(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peer(host).release()
}

// Serve records the status in a request, and waits for other orders than the host has.
func (s *Server[S, O]) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	received := Received[S]{BootID: in.BootID, At: time.Now()}
	if err := json.Unmarshal(in.Status, &received.Status); err != nil {
		return nil, api.Invalid.Errorf("cannot read the status: %v", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peer(host)
	if in.Session == p.last.Session && in.Sequence < p.last.Sequence {
		return &api.PollResponse{}, nil
	}
	if in.Session != p.last.Session || string(in.Status) != string(p.last.Status) {
		signal(s.changed)
	}
	p.last = *in
	s.received[host] = received
	if wake := p.wake; p.response.Digest == "" || p.response.Digest == in.Digest {
		s.mu.Unlock()
		select {
		case <-wake:
		case <-ctx.Done():
		case <-time.After(time.Until(received.At.Add(Interval).Truncate(time.Second))): // many hosts, one wakeup
		}
		s.mu.Lock()
	}
	if p.response.Digest == in.Digest {
		return &api.PollResponse{Epoch: p.response.Epoch}, nil
	}
	return new(p.response), nil
}

func (s *Server[S, O]) peer(host string) *peer {
	if s.hosts[host] == nil {
		s.hosts[host] = &peer{wake: make(chan struct{})}
	}
	return s.hosts[host]
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
