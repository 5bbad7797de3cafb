package hubclient

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

const operationsPath = "/v1/operations"

// Operations returns the campaigns that a filter selects as operations, the oldest first.
func (c *Client) Operations(ctx context.Context, filter api.OperationFilter) ([]api.Operation, error) {
	list, err := Get[api.Operations](ctx, c, operationsPath+"?"+filter.Query().Encode())
	return list.Items, err
}

// Operation returns a campaign as an operation.
func (c *Client) Operation(ctx context.Context, id string) (*api.Operation, error) {
	op, err := Get[api.Operation](ctx, c, operationsPath+"/"+url.PathEscape(id))
	return &op, err
}

// CancelOperation aborts a campaign.
func (c *Client) CancelOperation(ctx context.Context, id string) (*api.Operation, error) {
	op := &api.Operation{}
	return op, c.Do(ctx, http.MethodPost, operationsPath+"/"+url.PathEscape(id)+"/cancel", nil, op)
}
