package service

import (
	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/site"
)

// facts are the inputs of a decision, with those that Ceph does not need. They must not be modified.
type facts struct {
	*site.Facts

	needed map[string]string // the reason why the store's quorum needs a draining host, by host ID

	cloudOwner    string                // ID of the host that has the service group of OpenStack's control plane
	cloudHeld     bool                  // an operator has stopped or paused that group
	cloudFailures []api.InstanceFailure // failures of that group
	undo          string                // ID for the restore of an undo; new after each failure

	fences    []*api.Fence
	completed map[string]poll.Received[progress] // completed stages, by host ID
}
