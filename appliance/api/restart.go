package api

import "time"

// RestartImpact is the current impact of a planned restart, as the host reports it. Each text is a sentence without a
// period.
type RestartImpact struct {
	// Reasons why a restart would make data unavailable now, but not later; it waits for them without a time limit.
	Blockers []string `json:"blockers,omitempty"`
	Moves    []string `json:"moves,omitempty"` // workloads that move to other hosts before the restart

	// Temporary reasons to postpone the restart for at most 30 minutes.
	Wait  []string `json:"wait,omitempty"`
	Stops []string `json:"stops,omitempty"` // services that are unavailable until the host is back
	Lost  []string `json:"lost,omitempty"`  // workloads or data that do not return with the host
	Stays []string `json:"stays,omitempty"` // services that are not affected

	Workloads   []string `json:"loads,omitempty"`       // workloads that move or stop when the host is locked
	Unreachable []string `json:"unreachable,omitempty"` // data that is inaccessible until the host is back

	Pinned   []string `json:"pinned,omitempty"`   // entries of stops that a lock evicts and no other host can run
	ShutDown []string `json:"shutDown,omitempty"` // entries of loads that a lock shuts down, because they cannot move
}

// Add returns the combined impact of two parts of a host.
func (s RestartImpact) Add(more RestartImpact) RestartImpact {
	join := func(a, b []string) []string { return append(a[:len(a):len(a)], b...) }
	return RestartImpact{
		Blockers:    join(s.Blockers, more.Blockers),
		Moves:       join(s.Moves, more.Moves),
		Wait:        join(s.Wait, more.Wait),
		Stops:       join(s.Stops, more.Stops),
		Lost:        join(s.Lost, more.Lost),
		Stays:       join(s.Stays, more.Stays),
		Workloads:   join(s.Workloads, more.Workloads),
		Unreachable: join(s.Unreachable, more.Unreachable),
		Pinned:      join(s.Pinned, more.Pinned),
		ShutDown:    join(s.ShutDown, more.ShutDown),
	}
}

// Restart is an operator's request for one graceful restart or shutdown of a host.
type Restart struct {
	// ID of the request, on which the host acts once; set by the server.
	ID   string    `json:"id,omitempty"`
	Now  bool      `json:"now,omitempty"` // do not wait for running work
	Off  bool      `json:"off,omitempty"` // power off instead of restarting; set by the server
	By   string    `json:"by,omitempty"`  // operator who requested it; set by the server
	Time time.Time `json:"time,omitzero"` // time of the request; set by the server

	Force bool `json:"force,omitempty"` // proceed even if data becomes unavailable; set by the server
	Site  bool `json:"site,omitempty"`  // the restart is part of a shutdown of the site; set by the server
}
