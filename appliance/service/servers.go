package service

import "roost/appliance/api"

// stepServers places the control planes of Kubernetes.
func stepServers(*api.Placement, *facts) string { return "" }
