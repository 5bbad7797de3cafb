package fault

import (
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Outline returns all alarms with the fields needed to count and sort them, and a function that fills in the names and
// texts of the few that an overview shows. The alarms are shared and must not be modified: copying them all would take
// longer than rendering the page.
func Outline(tx *store.Tx) (alarms []*api.Alarm, complete func(*api.Overview)) {
	all := read(tx)
	alarms = make([]*api.Alarm, len(all.alarms))
	for i, a := range all.alarms {
		alarms[i] = a
		if a.Cause != all.causes.of(a) || a.Service != affectsService(a, kindOf(a.Kind)) {
			alarms[i] = all.show(a)
		}
	}
	return alarms, func(o *api.Overview) {
		for i, a := range o.Items {
			o.Items[i] = all.show(a)
		}
		if o.Worst != nil {
			o.Worst = all.show(o.Worst)
		}
		if o.Last != nil {
			o.Last = all.show(o.Last)
		}
	}
}

// Reasons returns, by host ID, the text of each host's most severe alarm, if it is major or critical. It ignores
// alarms that are shelved or whose condition is gone.
func Reasons(tx *store.Tx) map[string]string {
	worst := map[string]*api.Alarm{}
	for _, a := range store.Alarms().Scan(tx) {
		id := hostOf(a.Entity)
		counts := a.State == api.Active && a.QuietSince.IsZero() && a.Shelved == nil && id != noHost
		if rank := a.Severity.Rank(); counts && rank >= api.Major.Rank() &&
			(worst[id] == nil || rank > worst[id].Severity.Rank()) {
			worst[id] = a
		}
	}
	reasons := map[string]string{}
	for id, a := range worst {
		if h := store.Hosts().Peek(tx, id); h != nil {
			reasons[id] = a.Label() + ": " + strings.TrimPrefix(a.Text, h.Name+": ")
		}
	}
	return reasons
}
