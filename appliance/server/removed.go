package server

import (
	"maps"
	"sync"
	"time"

	"roost/appliance/api"
)

// removedWindow is how long a removed host counts as running after its last request.
const removedWindow = 30 * time.Second

// removedHosts records the requests of hosts that are no longer part of the site. Only the site's certificates get
// this far, which bounds the number of entries.
type removedHosts struct {
	mu sync.Mutex         // guards by
	by map[string]visitor // visitors by host ID
}

type visitor struct {
	address string
	at      time.Time
}

// recordRemoved records a request that was refused because its host was removed.
func (s *Server) recordRemoved(c *call, err error) {
	if !api.Gone.In(err) || c.caller.Kind != "node" {
		return
	}
	s.removed.mu.Lock()
	defer s.removed.mu.Unlock()
	if s.removed.by == nil {
		s.removed.by = map[string]visitor{}
	}
	s.removed.by[c.caller.ID] = visitor{c.by.Source, s.config.Now()}
}

// Removed returns the addresses of the removed hosts that are running, by host ID.
func (s *Server) Removed() map[string]string {
	s.removed.mu.Lock()
	defer s.removed.mu.Unlock()
	maps.DeleteFunc(s.removed.by, func(_ string, v visitor) bool { return s.config.Now().Sub(v.at) > removedWindow })
	out := map[string]string{}
	for id, v := range s.removed.by {
		out[id] = v.address
	}
	return out
}
