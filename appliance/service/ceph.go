package service

import "roost/appliance/api"

// stepCeph places the monitors and managers of Ceph.
func stepCeph(*api.Placement, *facts) string { return "" }
