package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

const membershipPath = "/v1/site/membership"

// Membership returns the site's membership in a fleet. The error is of kind NotFound if it has none.
func (c *Client) Membership(ctx context.Context) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodGet, membershipPath, nil)
}

// JoinFleet makes the site a member of a fleet, or changes its membership.
func (c *Client) JoinFleet(ctx context.Context, want *api.FleetMembership) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodPut, membershipPath, want)
}

// ForceJoinFleet is [Client.JoinFleet] for a change through the hub that closes this path.
func (c *Client) ForceJoinFleet(ctx context.Context, want *api.FleetMembership) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodPut, membershipPath+forceQuery(true), want)
}

// MoveToFleet begins the site's move to another fleet, and returns its present membership. force allows a move through
// the hub that withdraws reach or people.
func (c *Client) MoveToFleet(ctx context.Context, want *api.FleetMembership, force bool) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodPost, membershipPath+"/move"+forceQuery(force), want)
}

// LeaveFleet ends the site's membership, and returns it.
func (c *Client) LeaveFleet(ctx context.Context) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodDelete, membershipPath, nil)
}

// ApplyOrder applies an order that did not arrive through the hub.
func (c *Client) ApplyOrder(ctx context.Context, documents *api.FleetDocuments) (*api.FleetMembership, error) {
	return c.membership(ctx, http.MethodPost, membershipPath+"/order", documents)
}

func (c *Client) membership(ctx context.Context, method, path string, in any) (*api.FleetMembership, error) {
	if want, ok := in.(*api.FleetMembership); ok && want != nil {
		request := *want
		request.ProblemCode = "" // it may be from an earlier response, and release 0.4 refuses the field
		in = &request
	}
	out := &api.FleetMembership{}
	_, err := c.call(ctx, method, path, in, out)
	return out, err
}

// SignedReport returns the site's report for the hub, with its signature.
func (c *Client) SignedReport(ctx context.Context) (*api.SignedReport, error) {
	out := &api.SignedReport{}
	_, err := c.call(ctx, http.MethodGet, membershipPath+"/report", nil, out)
	return out, err
}
