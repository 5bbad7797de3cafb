package fault

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/store"
)

// revisions returns the revision of the configuration that each host is to use.
func revisions(tx *store.Tx) map[string]int64 {
	ids, configs := store.Configs().IDs(tx), store.Configs().Scan(tx)
	if len(ids) != len(configs) { // one cannot be read, which fails the transaction
		return nil
	}
	out := make(map[string]int64, len(ids))
	for i, id := range ids {
		out[id] = configs[i].Revision
	}
	return out
}

// configuration finds a host that does not use the configuration that it is to have, or not all of it. One that is
// offline cannot have got it, and of one that has not reported since an earlier release it is not known.
func (f *findings) configuration(h *api.Host) {
	const kind = "host-configuration-refused"
	entity := "host/" + h.ID
	wanted, known := f.facts.Configs[h.ID]
	if !known || h.ConfigError == "" && (h.Config == 0 || h.Config == wanted) ||
		h.Availability == api.Offline && f.facts.Have[kind+" "+entity] == "" {
		return
	}
	text := fmt.Sprintf("%s: it does not use revision %d of its configuration", h.Name, wanted)
	switch {
	case h.ConfigError != "":
		text += ": " + h.ConfigError
	case h.Reason != "": // earlier releases report the error only as a part of this
		text += "; its status: " + h.Reason
	}
	f.add(fromRecords, kind, entity, names{"HOST": h.Name}, text)
}
