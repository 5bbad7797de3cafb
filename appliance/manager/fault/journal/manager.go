package journal

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
)

// Limits of a single read.
const (
	maxBytes      = 64 << 20
	maxReadTime   = 15 * time.Minute // time for reading existing lines
	maxFollowTime = 12 * time.Hour
)

// Manager is the controller side: it relays journals from hosts to operators.
type Manager struct {
	Broker *remote.Broker
	// Recordings selects the recordings of root shells instead of the system's journal.
	Recordings bool

	maxBytes int // replaces the constant in tests
}

// Read requests journal lines from a host and calls each with every line, an [api.JournalLine] in JSON with a trailing
// newline. more is true if the next line is already available. Read returns an error only if it has delivered no line.
func (m Manager) Read(
	ctx context.Context, by store.Actor, ref string, q *api.JournalQuery, each func(line []byte, more bool) error,
) error {
	if err := q.Validate(); err != nil {
		return err
	}
	limit := maxReadTime
	if q.Follow {
		limit = maxFollowTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	exchange, err := m.Broker.Open(ctx, m.call(by, ref, q))
	if err != nil {
		return err
	}
	var why string
	switch err := m.relay(exchange, each); {
	case err == nil:
		return nil
	case errors.Is(err, errTooLarge):
		why = err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		why = fmt.Sprintf("the time limit of %s was reached", limit)
	case errors.Is(err, context.Canceled):
		why = "the controller is stopping or restarting for an update"
	default:
		why = "the host's stream was interrupted: " + err.Error()
	}
	line, err := json.Marshal(&api.JournalLine{Truncated: why})
	if err == nil {
		_ = each(append(line, '\n'), false) // fails only if the reader has disconnected
	}
	return err
}

func (m Manager) call(by store.Actor, ref string, q *api.JournalQuery) remote.Call {
	call := remote.Call{
		Host: ref, Action: "read the journal of", By: by,
		Request: api.RemoteRequest{Query: *q, Recordings: m.Recordings},
	}
	if m.Recordings {
		call.Action = "read the recordings of"
	}
	call.Audit = func(tx *store.Tx, h *api.Host) {
		detail := "name " + h.Name + ", " + cmp.Or(strings.Join(q.Units, " ")+q.Component, "all")
		if m.Recordings {
			tx.AuditAccess(by, "read shell recordings of host", "host/"+h.ID, detail)
		} else {
			tx.AuditAccess(by, "read journal of host", "host/"+h.ID, detail)
		}
	}
	return call
}

var errTooLarge = fmt.Errorf("the size limit of %d MB was reached; request fewer lines", maxBytes>>20)

// relay forwards lines until they end or the reader disconnects, and otherwise returns the reason for stopping.
func (m Manager) relay(exchange *remote.Exchange, each func([]byte, bool) error) error {
	remaining := cmp.Or(m.maxBytes, maxBytes)
	var line []byte
	for {
		if line == nil {
			var err error
			line, err = exchange.Next()
			if err == io.EOF {
				return nil
			} else if err != nil {
				return err
			}
		}
		remaining -= len(line)
		if remaining < 0 {
			return errTooLarge
		}
		next := exchange.Ready()
		if err := each(line, next != nil); err != nil {
			return nil // the reader has disconnected
		}
		line = next
	}
}
