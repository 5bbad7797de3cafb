package api

import (
	"slices"
	"strings"
	"time"
)

// Priorities returns the names of the journal priorities, most severe first (syslog(3)).
func Priorities() []string {
	return []string{"emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"}
}

// JournalQuery selects entries of a host's journal.
type JournalQuery struct {
	// Names or patterns of systemd units, at most 32; the default is all.
	Units []string `json:"units,omitempty"`
	// Alternative to units: kubernetes, ceph, openstack, roost or kernel.
	Component string `json:"component,omitempty"`
	// Least severe priority to include; the default is all.
	Priority string    `json:"priority,omitempty" enum:"emerg,alert,crit,err,warning,notice,info,debug"`
	Since    time.Time `json:"since,omitzero"` // earliest time to include
	// Number of most recent entries, at most 10000; the default is all.
	Lines  int  `json:"lines,omitempty"`
	Follow bool `json:"follow,omitempty"` // keep streaming new entries
	// Text that the message must contain, in any case; at most 256 bytes.
	Text string `json:"text,omitempty"`
	// Latest time to include, to the second.
	Until time.Time `json:"until,omitzero"`
	// Boot to include: 0 is the current one, -1 the previous one, and so on; the default is all.
	Boot *int `json:"boot,omitempty"`
}

// Validate checks the query independently of the host.
func (q *JournalQuery) Validate() error {
	const maxLines = 10000 // the host buffers them in memory
	switch {
	case q.Priority != "" && !slices.Contains(Priorities(), q.Priority):
		return Invalid.Errorf("cannot read journal: priority %q is not one of %s",
			q.Priority, strings.Join(Priorities(), ", "))
	case q.Lines < 0 || q.Lines > maxLines:
		return Invalid.Errorf("cannot read journal: %d lines are not between 0 and %d", q.Lines, maxLines)
	case q.Component != "" && len(q.Units) > 0:
		return Invalid.Errorf("cannot read journal: want units or a component, not both")
	case q.Boot != nil && *q.Boot > 0:
		return Invalid.Errorf("cannot read journal: want boot 0 for the current one, -1 for the previous one, and so on")
	case q.Follow && (!q.Until.IsZero() || q.Boot != nil && *q.Boot != 0):
		return Invalid.Errorf("cannot read journal: cannot follow it up to a time, or in an earlier boot; omit one")
	case !q.Until.IsZero() && q.Until.Before(q.Since):
		return Invalid.Errorf("cannot read journal: until is before since; swap them")
	case len(q.Text) > 256:
		return Invalid.Errorf("cannot read journal: want 256 bytes of text at most")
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

// JournalLine is one entry of a host's journal.
type JournalLine struct {
	Time     time.Time `json:"time,omitzero"`      // time of the entry
	Unit     string    `json:"unit,omitempty"`     // systemd unit
	Source   string    `json:"source,omitempty"`   // name of the program
	PID      int       `json:"pid,omitempty"`      // process ID
	Priority string    `json:"priority,omitempty"` // syslog priority; parsed from the text if the program set none
	Message  string    `json:"message,omitempty"`  // raw text, including newlines and control characters
	// Reason why the stream was truncated; set only in the last line, which has no other field.
	Truncated string `json:"cut,omitempty"`
}
