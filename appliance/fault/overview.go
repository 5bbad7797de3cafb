package fault

import (
	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
	"roost/appliance/store"
)

// Outline returns all alarms with what it takes to count and sort them, and a function that adds names and texts to
// the few that an overview shows. The alarms are shared. Most need no copy, which would take longer than the page.
func Outline(tx *store.Tx) (alarms []*api.Alarm, complete func(*api.Overview)) {
	all := read(tx)
	alarms = make([]*api.Alarm, len(all.alarms))
	for i, a := range all.alarms {
		kind := kindOf(a.Kind)
		if alarms[i] = a; a.Cause != all.causes.of(a) || a.Service != kind.Disturbs(catalogue.Severity(a.Severity)) {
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
