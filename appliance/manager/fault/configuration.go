package fault

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/store"
)

// revisions returns the desired configuration revision of each host, by host ID.
func revisions(tx *store.Tx) map[string]int64 {
	ids := store.Configs().IDs(tx)
	configs := store.Configs().Scan(tx)
	if len(ids) != len(configs) { // a record is unreadable, which fails the transaction
		return nil
	}
	out := make(map[string]int64, len(ids))
	for i, id := range ids {
		out[id] = configs[i].Revision
	}
	return out
}

// configuration reports a host that has not applied its desired configuration, or only in part. It raises no new alarm
// for an offline host, which cannot have received it, or for a host that reports no revision.
func (f *collector) configuration(h *api.Host) {
	const kind = "host-configuration-refused"
	entity := "host/" + h.ID
	wanted, known := f.facts.Configs[h.ID]
	if !known || h.ConfigError == "" && (h.Config == 0 || h.Config == wanted) ||
		h.Availability == api.Offline && f.facts.Current[kind+" "+entity] == "" {
		return
	}
	text := fmt.Sprintf("%s: configuration revision %d is not applied", h.Name, wanted)
	if h.ConfigError != "" {
		text += ": " + h.ConfigError
	}
	f.add(fromRecords, kind, entity, placeholders{"HOST": h.Name}, text)
}
