package fleet

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/images/sleep"
)

const (
	diagnosticPath  = "/v1/link/diagnostic"
	maxPendingCalls = 64 << 10 // bytes
)

// DiagnosticLink connects a controller without quorum to its hub, so that the site can be diagnosed and recovered
// without a visit. It runs on every controller. All fields but Timing are required, and no function may need quorum.
//
// It has no access to the site's records, updates or configuration, so it sends no report and takes no task or
// document. It only connects calls to the API.
//
// Rejected: calls to SSH, whose roostd control alone recovers a quorum without the root key and with fewer checks.
type DiagnosticLink struct {
	// Outage returns how long this controller has been without quorum, or 0.
	Outage func() time.Duration
	// Load returns the membership and this controller's name, from its own copy of the store. The record is nil if the
	// site has no membership, or if this controller is no longer one of the site's.
	Load        func(context.Context) (r *Record, name string, err error)
	Certificate func() (*tls.Certificate, error) // issues the certificate of a diagnostic link
	// Connect connects to an API that serves only diagnosis and recovery.
	Connect func(context.Context) (net.Conn, error)
	Route   func() link.Route // returns the present way to the hub
	Timing  Timing
	Log     *slog.Logger
}

// Run keeps the link open during each outage that outlasts [Timing.Diagnose], until ctx ends. It always returns nil.
func (d DiagnosticLink) Run(ctx context.Context) error {
	d.Timing = d.Timing.withDefaults()
	for sleep.Aligned(ctx, d.Timing.Poll) {
		if d.isDue() {
			d.serveOutage(ctx)
		}
	}
	return nil
}

func (d DiagnosticLink) isDue() bool { return d.Outage() >= d.Timing.Diagnose }

// serveOutage keeps the link open until the quorum returns or ctx ends.
func (d DiagnosticLink) serveOutage(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var dialing sync.WaitGroup
	dialing.Go(func() { d.keepLink(ctx) })
	for d.isDue() && sleep.For(ctx, d.Timing.Poll) {
	}
	cancel()
	dialing.Wait()
}

// keepLink dials the hub again and again, with full jitter.
func (d DiagnosticLink) keepLink(ctx context.Context) {
	pace := &pace{least: d.Timing.Redial, down: time.Now()}
	for logged := false; ctx.Err() == nil; {
		served, err := d.runSession(ctx)
		if served {
			pace.down = time.Now()
		}
		if err != nil && ctx.Err() == nil && (served || !logged) {
			d.Log.Warn("the diagnostic link to the hub is down; retrying", "error", err)
			logged = true
		}
		sleep.For(ctx, mathrand.N(pace.backoff(time.Now())))
	}
}

// runSession serves one link until it fails or ctx ends, and reports whether the hub had accepted it.
func (d DiagnosticLink) runSession(ctx context.Context) (served bool, err error) {
	r, name, err := d.Load(ctx)
	if err != nil || r == nil || r.Offline {
		return false, err
	}
	config, err := r.linkConfig(d.Route(), d.Certificate)
	if err != nil {
		return false, err
	}
	hub := link.NewClient(config)
	calls := newCalls(hub, diagnosticPath+"/calls/", d.connect, d.Log)
	defer calls.wait()
	defer hub.Close()
	// An accepted recovery ends ctx, and its response still has to pass the link.
	group, open := errgroup.WithContext(context.WithoutCancel(ctx))
	group.Go(func() error {
		select {
		case <-ctx.Done():
			calls.drain(open)
		case <-open.Done():
		}
		return ctx.Err()
	})
	group.Go(func() error { return sendHeartbeats(open, hub) })
	group.Go(func() error {
		return followCalls(open, hub, name, func(pending []api.Call) {
			if !served {
				d.Log.Warn("this controller has no quorum, and has opened a diagnostic link to the hub")
			}
			served = true
			calls.answerNew(open, pending, r.Allows(api.AllowReach))
		})
	})
	err = group.Wait()
	return served, err
}

func (d DiagnosticLink) connect(ctx context.Context, target string) (net.Conn, error) {
	if target != "api" {
		return nil, fmt.Errorf("a controller without quorum does not serve %s through the hub", target)
	}
	return d.Connect(ctx)
}

func sendHeartbeats(ctx context.Context, hub *link.Client) error {
	for sleep.For(ctx, api.DiagnosticHeartbeat) {
		if err := hub.Do(ctx, http.MethodPost, diagnosticPath+"/heartbeat", nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// followCalls passes each list of pending calls to answer, until the link fails.
func followCalls(ctx context.Context, hub *link.Client, name string, answer func([]api.Call)) error {
	listing, cancel := context.WithCancel(ctx)
	defer cancel()
	first := time.AfterFunc(link.Timeout, cancel)
	defer first.Stop()
	stream, err := hub.Stream(listing, http.MethodGet, diagnosticPath+"/calls?name="+url.QueryEscape(name), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxPendingCalls)
	for lines.Scan() {
		first.Stop()
		var pending api.PendingCalls
		if err := json.Unmarshal(lines.Bytes(), &pending); err != nil {
			return fmt.Errorf("cannot read the hub's calls: %w", err)
		}
		answer(pending.Calls)
	}
	return errors.Join(errors.New("the hub has closed the link"), lines.Err())
}
