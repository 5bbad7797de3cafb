package fault

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

const logged = "logged" // beside the changes of an alarm

// pieceOfLog is how many messages are written in one transaction.
const pieceOfLog = 50

// known is the last message that the site has of a host's programs.
type known struct {
	Spool  string `json:"spool"`
	Serial int64  `json:"serial"`
}

// knownLogs says, by host id, what the site has. It is written together with the messages, so each is in the event log
// once.
func knownLogs() store.Table[known] { return store.PerHost[known]("host-log") }

// HearLog writes what programs on a host logged to the event log. An entry has the time at which it happened, and its
// place in the log is that of its arrival: who reads on from the last one misses none.
func (m *Manager) HearLog(ctx context.Context, host string, said *api.HostLog) error {
	for messages := range slices.Chunk(said.Messages, pieceOfLog) {
		_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
			last := known{Spool: said.Spool}
			if have := knownLogs().Get(tx, host); have != nil && have.Spool == said.Spool {
				last = *have
			}
			for _, message := range messages {
				if message.Serial <= last.Serial {
					continue
				}
				last.Serial = message.Serial
				e := entryOf(host, &message)
				e.ID, e.Time = tx.NextID(), message.Time.Add(shift(said.Now, tx.Now())).UTC()
				Events().PutAs(tx, e.ID, e)
				knownLogs().PutAs(tx, host, &last)
			}
			return nil
		})
		if err != nil {
			return err
		}
		m.told.Add(int64(len(messages)))
	}
	return nil
}

func entryOf(host string, message *api.Message) *api.Entry {
	text := api.Legible(message.Text, longestNote)
	if message.More > 0 {
		text += fmt.Sprintf(" (and %d messages before it)", message.More)
	}
	return &api.Entry{
		Schema: 1, Change: logged, Title: api.Legible(message.Title, longestNote), Condition: api.Condition{
			Kind: custom, Entity: "host/" + host + "/program/" + api.Legible(message.Program, longestNote),
			Severity: message.Severity, Text: text,
		},
	}
}
