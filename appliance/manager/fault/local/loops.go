package local

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/images/sleep"
)

const (
	// Changes within batchWindow are published together, and publishing is rate-limited. Otherwise an alarm storm
	// would occupy the daemon and delay every notice.
	batchWindow     = 10 * time.Millisecond
	publishInterval = time.Second / 4
	publishBurst    = 10

	retryInterval = 2 * time.Second // pause after a failed request
	sendTimeout   = 30 * time.Second
	maxSend       = 200 // messages per request

	// Changes are saved to disk at once, but at most every saveInterval during a storm.
	saveInterval = 5 * time.Second
	saveBurst    = 5
	saveRetry    = 30 * time.Second // pause after a failed save
)

const custom = "custom" // the kind of alarms that programs raise

// publish passes the programs' alarms to the fault agent, and clears expired ones.
func (s *Server) publish(ctx context.Context) {
	limiter := rate.NewLimiter(rate.Every(publishInterval), publishBurst)
	for ctx.Err() == nil {
		next := s.state.review(time.Now())
		s.config.Reconcile("programs", s.conditions(time.Now()))
		select {
		case <-ctx.Done():
		case <-time.After(next):
			wake(s.changed)
			wake(s.logged)
		case <-s.raised:
			sleep.For(ctx, batchWindow)
			if limiter.Wait(ctx) != nil {
				return // ctx ended
			}
		}
	}
}

// conditions returns the current alarms of all programs.
func (s *Server) conditions(now time.Time) []api.Condition {
	kind, _ := catalogue.Get(custom)
	fill := map[string]string{"HOST": s.config.Name}
	entity := "host/" + s.config.Host + "/program/"
	var all []api.Condition
	for _, n := range s.state.list("") {
		c := api.Condition{
			Kind: kind.ID, Entity: entity + n.Program + "/" + n.Name, Severity: n.Severity, Text: n.Text,
			CustomTitle:  n.Title,
			CustomRemedy: n.Remedy, Since: now.Add(n.Since.Sub(now)), // corrects for a clock that was set since
		}
		for _, step := range kind.Remedy {
			if step.Run != "" {
				c.Next = step.Fill(fill)
			}
		}
		all = append(all, c)
	}
	for _, program := range s.state.overLimit() {
		all = append(all, api.Condition{
			Kind: "alarms-merged", Entity: entity + program, Severity: api.Warning,
			Text: fmt.Sprintf("%s raises more than %d alarms; the excess is rejected", program, maxProgramAlarms),
		})
	}
	return all
}

// save writes the state to disk whenever it changes.
func (s *Server) save(ctx context.Context) {
	limiter := rate.NewLimiter(rate.Every(saveInterval), saveBurst)
	failed := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		}
		if limiter.Wait(ctx) != nil {
			return
		}
		err := s.write()
		if err != nil && !failed {
			s.config.Log.Warn("cannot save notices; a power loss would discard them", "error", err)
		}
		failed = err != nil
		if failed {
			wake(s.changed)
			sleep.For(ctx, saveRetry)
		}
	}
}

// write writes the state to disk if it has changed.
func (s *Server) write() error {
	s.state.mu.Lock()
	changes, version := s.state.changes()
	s.state.mu.Unlock()
	if version == s.saved {
		return nil
	}
	text, err := encodeChanges(changes)
	if err != nil {
		return err
	}
	if err = s.config.Disk.Write(savedFile, text); err == nil {
		s.saved = version
	}
	return err
}

// send sends log messages to the site, oldest first.
func (s *Server) send(ctx context.Context) {
	for ctx.Err() == nil {
		spool, messages := s.state.unsent(maxSend)
		if len(messages) == 0 {
			select {
			case <-ctx.Done():
			case <-s.logged:
				sleep.For(ctx, batchWindow)
			}
			continue
		}
		now := time.Now()
		for i := range messages {
			messages[i].Time = now.Add(messages[i].Time.Sub(now)) // corrects for a clock that was set since
		}
		limited, cancel := context.WithTimeout(ctx, sendTimeout)
		err := s.config.Site.SendLog(limited, api.HostLog{Schema: 1, Spool: spool, Now: now, Messages: messages})
		cancel()
		switch {
		case err == nil:
			s.state.sent(messages[len(messages)-1].Serial)
			wake(s.changed)
		default: // the heartbeat already logs an unreachable site
			sleep.For(ctx, retryInterval)
		}
	}
}
