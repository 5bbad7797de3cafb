package fault

import "roost/appliance/api"

// Explain gives each standing alarm among these the one that it follows from.
func Explain(alarms []*api.Alarm) { explain(alarms) }
