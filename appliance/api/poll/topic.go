package poll

import (
	"context"

	"roost/appliance/api"
)

// Topic is a manager's [Server] without its types, as the control plane uses it.
type Topic struct {
	Name string
	// Serve serves the request of a host.
	Serve func(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error)
	// Reset drops all status and orders. The control plane calls it with the epoch before it starts the manager on the
	// active controller, and with 0 after the manager has stopped. Managers do not call it.
	Reset func(epoch int64)
}
