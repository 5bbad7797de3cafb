package api

import (
	"slices"
	"strings"
	"time"
)

// Priorities are the names of a journal's priorities, the gravest first (syslog(3)).
func Priorities() []string {
	return []string{"emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"}
}

// JournalQuery says which lines of a host's journal are wanted. It is the body of POST /v1/hosts/{host}/journal, whose
// answer is one [JournalLine] of JSON after the other, oldest first.
type JournalQuery struct {
	Units     []string  `json:"units,omitempty"`     // names or patterns of systemd units; every unit when empty
	Component string    `json:"component,omitempty"` // instead of units: kubernetes, ceph, openstack, roost or kernel
	Priority  string    `json:"priority,omitempty"`  // this one and graver ones; all when empty
	Since     time.Time `json:"since,omitzero"`
	Lines     int       `json:"lines,omitempty"`  // the last so many; all when 0
	Follow    bool      `json:"follow,omitempty"` // then those that come
}

// Validate checks the query without knowing the host.
func (q *JournalQuery) Validate() error {
	const most = 10000 // lines; they are held in the host's memory
	switch {
	case q.Priority != "" && !slices.Contains(Priorities(), q.Priority):
		return Invalid.Errorf("cannot read journal: priority %q is not one of %s",
			q.Priority, strings.Join(Priorities(), ", "))
	case q.Lines < 0 || q.Lines > most:
		return Invalid.Errorf("cannot read journal: %d lines are not between 0 and %d", q.Lines, most)
	case q.Component != "" && len(q.Units) > 0:
		return Invalid.Errorf("cannot read journal: want units or a component, not both")
	case len(q.Units) > 32:
		return Invalid.Errorf("cannot read journal: want 32 units at most")
	}
	for _, unit := range q.Units {
		if unit == "" || len(unit) > 255 ||
			strings.ContainsFunc(unit, func(r rune) bool { return r <= ' ' || r == '/' || r > '~' }) {
			return Invalid.Errorf("cannot read journal: %q is not the name of a unit", unit)
		}
	}
	return nil
}

// JournalRequest asks a host for lines of its journal.
type JournalRequest struct {
	ID    string       `json:"id"`
	Query JournalQuery `json:"query"`
}

// JournalLine is one entry of a host's journal.
type JournalLine struct {
	Time     time.Time `json:"time,omitzero"`
	Unit     string    `json:"unit,omitempty"`
	Source   string    `json:"source,omitempty"` // program
	PID      int       `json:"pid,omitempty"`
	Priority string    `json:"priority,omitempty"` // as the text itself says where the program gave none
	Message  string    `json:"message,omitempty"`  // as written, line feeds and control characters included
	Cut      string    `json:"cut,omitempty"`      // in the last line, instead of all else: why there is no more
}
