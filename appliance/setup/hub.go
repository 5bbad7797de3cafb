package setup

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/images/sleep"
)

// RenewInterval is the time after which a machine replaces its idle call at the hub. That is also its heartbeat.
const RenewInterval = 30 * time.Second

// HubLink is the connection of a waiting machine to its hub. The machine keeps one idle call open, which the hub
// passes to the next admin who calls it.
type HubLink struct {
	Server *Server
	Route  link.Route
	System api.SystemInfo
	// Report is called after each attempt, with the hub's record of the machine or the cause of the failure.
	Report func(*api.WaitingMachine, error)
}

// HubClient returns a new connection to the hub of the medium's fleet.
func (s *Server) HubClient(route link.Route) *link.Client {
	return link.NewClient(s.currentFleet().Link(route, s.own))
}

// Run serves calls until ctx ends.
func (h *HubLink) Run(ctx context.Context) {
	calls := link.NewListener(api.HubSource)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { h.Server.Serve(ctx, calls) })
	backoff := sleep.Backoff{First: time.Second, Max: RenewInterval / 2, Jitter: true}
	for retries := 0; ; retries++ {
		h.followCharter(ctx)
		if err := h.session(ctx, calls); ctx.Err() == nil {
			h.Report(nil, err)
		}
		if !backoff.Wait(ctx, retries) {
			return
		}
	}
}

// followCharter takes a newer charter from the hub, because a medium may be years old.
func (h *HubLink) followCharter(ctx context.Context) {
	fleet := h.Server.currentFleet()
	for _, base := range fleet.Charter.URLs {
		if offered, err := h.Route.Charter(ctx, base); err == nil && h.takeCharter(offered) {
			return
		}
	}
}

func (h *HubLink) takeCharter(offered *api.SignedDocument) bool {
	s := h.Server
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := s.fleet.With(api.FleetDocuments{Charter: offered})
	if err == nil {
		s.fleet = next
	}
	return err == nil
}

func (h *HubLink) session(ctx context.Context, calls *link.Listener) error {
	var idle sync.WaitGroup
	defer idle.Wait()
	s := h.Server
	hub := h.Server.HubClient(h.Route)
	defer hub.Close()
	query := url.Values{
		"model": {strings.TrimSpace(h.System.Vendor + " " + h.System.Product)}, "serial": {h.System.Serial},
		"proof": {base64.RawURLEncoding.EncodeToString(s.config.Settings.Proof(s.public))},
		"root":  {s.config.Settings.Pin().Hex()},
	}
	if s.config.Sealed != nil {
		query.Set("sealed", s.config.Sealed.Name)
	}
	for {
		var record api.WaitingMachine
		if err := hub.Do(ctx, http.MethodPut, "/v1/link/machine?"+query.Encode(), nil, &record); err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, link.Timeout)
		conn, err := hub.Call(attempt, "/v1/link/machine/calls")
		cancel()
		if err != nil {
			return err
		}
		h.Report(&record, nil)
		used := make(chan error, 1)
		idle.Go(func() {
			call := &peekedConn{conn, bufio.NewReader(conn)}
			_, err := call.reader.Peek(1)
			used <- err
			if err != nil {
				conn.Close()
				return
			}
			var offered api.SignedDocument // the caller may have become an admin during the wait
			if hub.Do(ctx, http.MethodGet, "/charter", nil, &offered) == nil {
				h.takeCharter(&offered)
			}
			calls.Offer(ctx, call) // fails only when ctx ends
		})
		select {
		case err := <-used:
			if err != nil {
				return errors.New("cannot reach the hub: it has closed the connection")
			}
		case <-time.After(RenewInterval): // the hub closes the call when it has the next
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
