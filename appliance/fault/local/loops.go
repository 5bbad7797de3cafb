package local

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
)

const (
	// Changes within a burst are passed on together. In a storm that would be all the daemon does, and each notice
	// waits for it.
	burst        = 10 * time.Millisecond
	settleEvery  = time.Second / 4
	quickSettles = 10

	resend    = 2 * time.Second // to a site that did not answer
	older     = time.Minute     // likewise, where the controller's release does not know the request
	sendLimit = 30 * time.Second
	mostSent  = 200 // messages at once

	// The disk has each change at once. In a storm it is written so often.
	saveEvery  = 5 * time.Second
	quickSaves = 5
	resave     = 30 * time.Second // after one that failed
)

const custom = "custom" // the kind of alarms that programs raise

// pass settles what programs raised, and ends what has expired.
func (s *Server) pass(ctx context.Context) {
	pace := rate.NewLimiter(rate.Every(settleEvery), quickSettles)
	for ctx.Err() == nil {
		next := s.book.review(time.Now())
		s.config.Settle("programs", s.conditions(time.Now()))
		select {
		case <-ctx.Done():
		case <-time.After(next):
			nudge(s.kept)
			nudge(s.logged)
		case <-s.raised:
			pause(ctx, burst)
			if pace.Wait(ctx) != nil {
				return // ctx ended
			}
		}
	}
}

// conditions returns what stands.
func (s *Server) conditions(now time.Time) []api.Condition {
	kind, _ := catalogue.Get(custom)
	fill := map[string]string{"HOST": s.config.Name}
	entity := "host/" + s.config.Host + "/program/"
	var all []api.Condition
	for _, n := range s.book.list("") {
		c := api.Condition{
			Kind: kind.ID, Entity: entity + n.Program + "/" + n.Name, Severity: n.Severity, Text: n.Text,
			OwnTitle:  n.Title,
			OwnRemedy: n.Remedy, Since: now.Add(n.Since.Sub(now)), // by a clock that was set since
		}
		for _, step := range kind.Remedy {
			if step.Run != "" {
				c.Next = step.Fill(fill)
			}
		}
		all = append(all, c)
	}
	for _, program := range s.book.crowded() {
		all = append(all, api.Condition{
			Kind: "alarms-merged", Entity: entity + program, Severity: api.Warning,
			Text: fmt.Sprintf("%s raises more than %d alarms, and the others are refused", program, mostOfProgram),
		})
	}
	return all
}

// save writes the book to the disk as it changes.
func (s *Server) save(ctx context.Context) {
	pace := rate.NewLimiter(rate.Every(saveEvery), quickSaves)
	failed := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.kept:
		}
		if pace.Wait(ctx) != nil {
			return
		}
		err := s.write()
		if err != nil && !failed {
			s.config.Log.Warn("what programs report would not outlive a power cut now", "error", err)
		}
		if failed = err != nil; failed {
			nudge(s.kept)
			pause(ctx, resave)
		}
	}
}

// write writes the book to the disk, unless that has it.
func (s *Server) write() error {
	s.book.mu.Lock()
	changes, version := s.book.changes()
	s.book.mu.Unlock()
	if version == s.saved {
		return nil
	}
	text, err := lines(changes)
	if err != nil {
		return err
	}
	if err = s.config.Disk.Write(savedFile, text); err == nil {
		s.saved = version
	}
	return err
}

// send sends messages to the site, the oldest first.
func (s *Server) send(ctx context.Context) {
	for ctx.Err() == nil {
		spool, messages := s.book.unsent(mostSent)
		if len(messages) == 0 {
			select {
			case <-ctx.Done():
			case <-s.logged:
				pause(ctx, burst)
			}
			continue
		}
		now := time.Now()
		for i := range messages {
			messages[i].Time = now.Add(messages[i].Time.Sub(now)) // by a clock that was set since
		}
		limited, cancel := context.WithTimeout(ctx, sendLimit)
		err := s.config.Site.SendLog(limited, api.HostLog{Schema: 1, Spool: spool, Now: now, Messages: messages})
		cancel()
		switch {
		case err == nil:
			s.book.sent(messages[len(messages)-1].Serial)
			nudge(s.kept)
		case api.NotFound.In(err):
			pause(ctx, older)
		default: // that the site does not answer, others log
			pause(ctx, resend)
		}
	}
}
