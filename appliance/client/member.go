package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// JoinStore requests membership in the site's store. It returns nil while the membership is not ready.
func (c *Client) JoinStore(ctx context.Context, request api.MemberRequest) (*api.Membership, error) {
	out := &api.Membership{}
	status, err := c.call(ctx, http.MethodPost, "/v1/node/vote", request, out)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return out, nil
}
