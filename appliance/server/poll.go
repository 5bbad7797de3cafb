package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// pollLimit is in bytes. The largest status is the list of workloads, with about 250 bytes for each.
const pollLimit = 12 << 20

// Topic serves the long-poll requests of one manager; see package poll.
type Topic interface {
	Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error)
}

func (s *Server) pollRoute() route {
	return on(http.MethodPost, "/v1/node/poll/{topic}", node, "pollOrders", s.poll).
		audited("poll orders").maxBody(pollLimit).leniently()
}

func (s *Server) poll(c *call, in *api.Poll) (*api.PollResponse, error) {
	topic := s.config.Topics[c.path("topic")]
	if topic == nil {
		return nil, api.NotFound.Errorf("cannot poll %q: this controller has no such topic", c.path("topic"))
	}
	return topic.Serve(c.ctx, c.caller.ID, in)
}
