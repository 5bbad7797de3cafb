package service

import "roost/appliance/api"

// stepDepartures advances the removal of hosts.
func stepDepartures(*api.Placement, *facts) string { return "" }
