package store

import "roost/appliance/api"

// shutdowns holds one object, named "site", while the site is shutting down.
func shutdowns() Table[api.SiteShutdown] {
	return Table[api.SiteShutdown]{kind: "shutdown", identify: func(*api.SiteShutdown) string { return "site" }}
}

// Shutdown returns a shallow copy of the shutdown of the site that is in progress, or nil.
func (tx *Tx) Shutdown() *api.SiteShutdown {
	if stored := shutdowns().Scan(tx); len(stored) > 0 { // Scan caches it, and every heartbeat reads it
		return new(*stored[0])
	}
	return nil
}

// SetShutdown writes the shutdown of the site; nil ends it. Only package host may call it.
func (tx *Tx) SetShutdown(s *api.SiteShutdown) {
	if s == nil {
		shutdowns().Delete(tx, "site")
		return
	}
	shutdowns().Put(tx, s)
}
