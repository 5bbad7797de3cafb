package server

import (
	"net/http"
	"slices"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/inspection"
	"roost/appliance/component/workload"
)

// Limits of a status in bytes. The list of workloads has about 250 for each.
const (
	pollLimit   = 12 << 20
	statusLimit = 1 << 20 // limit of all topics except workloads and inspections
)

func (s *Server) pollRoute() route {
	return on(http.MethodPost, "/v1/node/poll/{topic}", node, "pollOrders", s.poll).
		audited("poll orders").maxBody(pollLimit).leniently().forAllHosts()
}

func (s *Server) poll(c *call, in *api.Poll) (*api.PollResponse, error) {
	i := slices.IndexFunc(s.config.Topics, func(t poll.Topic) bool { return t.Name == c.path("topic") })
	if i < 0 {
		return nil, api.NotFound.Errorf("cannot poll %q: this controller has no such topic", c.path("topic"))
	}
	if len(in.Status) > statusLimit && c.path("topic") != workload.Topic && c.path("topic") != inspection.Topic {
		return nil, api.Invalid.Errorf("cannot poll %q: the status exceeds %d bytes", c.path("topic"), statusLimit)
	}
	return s.config.Topics[i].Serve(c.ctx, c.caller.ID, in)
}
