package group

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// monitorInterval is the time between two reads of a unit's state. With Restart=no a failure lasts, so none is missed.
const monitorInterval = 500 * time.Millisecond

// monitor supervises units until ctx ends or a critical one has failed for good. It never returns nil.
func (r *runner) monitor(ctx context.Context, members []member) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, m := range members {
		all.Go(func() { cancel(r.supervise(ctx, m)) })
	}
	<-ctx.Done()
	all.Wait()
	return context.Cause(ctx)
}

// supervise restarts a unit when it fails. Beyond the limit, one that is not critical is reported, and is restarted
// when the limit allows that again.
func (r *runner) supervise(ctx context.Context, m member) error {
	var restarts []time.Time
	checks := make([]checkState, len(r.Checks))
	for sleep.For(ctx, monitorInterval) {
		var failure error
		if !r.frozen() {
			failure = r.examine(ctx, m.unit, checks)
		}
		restarts = slices.DeleteFunc(restarts, func(t time.Time) bool { return time.Since(t) >= r.RestartWindow })
		switch {
		case r.frozen() || ctx.Err() != nil:
			clear(checks)
		case failure != nil && len(restarts) < m.restarts:
			r.log.Warn("restarting a unit", "error", failure)
			_ = r.job(ctx, Systemd.Stop, m.unit) // the next round has the result
			_ = r.job(ctx, Systemd.Start, m.unit)
			restarts = append(restarts, time.Now())
			clear(checks)
		case failure != nil && m.impact == api.Critical:
			return failure
		default:
			r.setFault(m, failure)
		}
	}
	return ctx.Err()
}

func (r *runner) setFault(m member, failure error) {
	_ = r.update(func(l *local) { // the next round repeats it
		switch _, reported := l.Faults[m.unit]; {
		case failure == nil:
			delete(l.Faults, m.unit)
		case !reported:
			if l.Faults == nil {
				l.Faults = map[string]api.UnitFault{}
			}
			l.Faults[m.unit] = api.UnitFault{Impact: m.impact, Text: failure.Error()}
		}
	})
}

// checkState is the recent history of a check.
type checkState struct {
	due      time.Time
	failures int // failures in a row
	last     error
}

// examine runs the checks of a unit that are due, and returns an error if the unit has failed.
func (r *runner) examine(ctx context.Context, unit string, checks []checkState) error {
	switch state, _ := r.agent.config.Systemd.State(ctx, unit); state {
	case "failed", "inactive":
		return fmt.Errorf("%s is %s; see roost host logs HOST --unit %[1]s", unit, state)
	case "active":
	default: // it is changing, or systemd does not respond
		return nil
	}
	for i, c := range r.Checks {
		s := &checks[i]
		if c.Unit == unit && !time.Now().Before(s.due) {
			s.failures++
			s.last = r.check(ctx, i)
			if s.last == nil {
				s.failures = 0
			}
			s.due = time.Now().Add(c.Every)
		}
		if s.failures >= c.Failures {
			return fmt.Errorf("a check of %s fails: %w", unit, s.last)
		}
	}
	return nil
}

// check runs the check with an index once.
func (r *runner) check(ctx context.Context, i int) error {
	c := r.Checks[i]
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	switch {
	case c.TCP != 0:
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", "localhost:"+strconv.Itoa(c.TCP))
		if err != nil {
			return err
		}
		return conn.Close()
	case c.HTTP != "":
		return checkHTTP(ctx, c.HTTP)
	}
	if err := r.agent.config.Systemd.Start(ctx, r.checkUnit(i)); err != nil {
		return fmt.Errorf("%s failed or took too long; see roost host logs HOST --unit %s", c.Exec[0], r.checkUnit(i))
	}
	return nil
}

// checkHTTP uses no proxy, and follows no redirect.
func checkHTTP(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("the HTTP status is %d", response.StatusCode)
	}
	return nil
}
