package bmc

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// eventLog is the end of a BMC's log. It is written together with the site's events, so each entry is logged once.
type eventLog struct {
	// Address of the BMC, or empty in band; each protocol has its own IDs and texts.
	Address string         `json:"address"`
	Entries []api.BMCEvent `json:"entries"`
	Recent  []api.BMCEvent `json:"recent,omitempty"` // the last new entries, with the time at which they were read
}

func logs() store.Table[eventLog] { return store.TableOf[eventLog]("bmc-log") }

func cleanEvent(e api.BMCEvent) api.BMCEvent {
	e.ID = api.Sanitize(e.ID, 40)
	e.Text = api.Sanitize(e.Text, 200)
	e.Time = e.Time.UTC()
	if e.Time.Year() < 2000 || e.Time.Year() > 9999 { // the BMC's clock is not set
		e.Time = time.Time{}
	}
	if e.Severity.Rank() == 0 {
		e.Severity = ""
	}
	return e
}

// recordEvents logs the new entries. Those of the first reading are history, and are not logged.
func (m *Manager) recordEvents(tx *store.Tx, host, address string, entries []api.BMCEvent) {
	if strings.HasPrefix(address, "https://") {
		address += "#2" // a stored position without this suffix is of other logs and texts
	}
	known := logs().Get(tx, host)
	next := &eventLog{Address: address, Entries: entries}
	if known == nil || known.Address != address {
		logs().PutAs(tx, host, next)
		return
	}
	for _, e := range entries {
		if slices.ContainsFunc(known.Entries, func(k api.BMCEvent) bool {
			return k.ID == e.ID && k.Text == e.Text && k.Time.Equal(e.Time)
		}) {
			continue
		}
		m.config.Event(tx, host, &api.Message{Program: "bmc", Title: "BMC log", Severity: e.Severity, Text: e.Text})
		e.Time = tx.Now()
		known.Recent = append(known.Recent, e)
		next.Recent = known.Recent[max(0, len(known.Recent)-3):]
	}
	if next.Recent != nil {
		logs().PutAs(tx, host, next)
	}
}

// LastEvents returns up to three entries that a host's BMC has logged within the last hour, oldest first.
func (m *Manager) LastEvents(tx *store.Tx, host string) (texts []string) {
	if log := logs().Peek(tx, host); log != nil {
		for _, e := range log.Recent {
			if tx.Now().Sub(e.Time) < time.Hour {
				texts = append(texts, e.Text)
			}
		}
	}
	return texts
}
