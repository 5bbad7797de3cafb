package host

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/client"
)

// Poller sends the requests of package poll, and rejects the responses of controllers that are no longer active.
type Poller struct {
	// Site must serve no other requests: then it has one connection, which ends with a canceled request.
	Site   *client.Client
	Epochs *Epochs
}

// Poll sends one request.
func (p Poller) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	out, err := p.Site.Poll(ctx, topic, in)
	if err != nil {
		return nil, err
	}
	return out, p.Epochs.accept(out.Epoch)
}
