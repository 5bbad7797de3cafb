package server

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"roost/appliance/store"
)

// rereadInterval is how long one audit record covers the repetitions of a read, as by a page that refreshes itself.
const rereadInterval = 10 * time.Minute

// auditedReads has the reads of secrets that were audited recently.
type auditedReads struct {
	mu sync.Mutex // guards at
	at map[read]time.Time
}

type read struct {
	by      store.Actor
	subject string
}

func (a *auditedReads) covers(r read, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.at, func(_ read, at time.Time) bool { return now.Sub(at).Abs() >= rereadInterval })
	_, found := a.at[r]
	return found
}

func (a *auditedReads) add(r read, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at == nil {
		a.at = map[read]time.Time{}
	}
	a.at[r] = now
}

// auditRead records a read of secrets. After an error, the secrets must not be sent.
func (s *Server) auditRead(c *call, r route) error {
	this := read{c.by, c.subject()}
	if !r.readsSecrets() || r.auditsReads || s.reads.covers(this, s.config.Now()) {
		return nil
	}
	if s.config.Store.Stale(c.ctx) {
		s.config.Log.Warn("cannot audit a read without quorum",
			"operator", c.by.Name, "source", c.by.Source, "path", c.request.URL.Path)
		return nil
	}
	_, err := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
		tx.AuditAccess(c.by, r.action, this.subject, "")
		return nil
	})
	if err != nil {
		return fmt.Errorf("cannot audit the read: %w", err)
	}
	s.reads.add(this, s.config.Now())
	return nil
}

// subject returns the object of a call for the audit log.
func (c *call) subject() string { return strings.TrimPrefix(c.request.URL.Path, "/v1/") }
