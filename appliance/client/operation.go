package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"roost/appliance/api"
)

// Operations returns the operations of all kinds that a filter selects, the oldest first.
func (c *Client) Operations(ctx context.Context, filter api.OperationFilter) ([]api.Operation, error) {
	list, err := callOperations[api.Operations](ctx, c, http.MethodGet, "?"+filter.Query().Encode())
	return list.Items, err
}

// Operation returns an operation of any kind.
func (c *Client) Operation(ctx context.Context, id string) (*api.Operation, error) {
	return c.callOperation(ctx, http.MethodGet, id, "")
}

// CancelOperation asks an operation to end. The operation keeps running until it has cleaned up.
func (c *Client) CancelOperation(ctx context.Context, id string) (*api.Operation, error) {
	return c.callOperation(ctx, http.MethodPost, id, "/cancel")
}

func (c *Client) callOperation(ctx context.Context, method, id, suffix string) (*api.Operation, error) {
	if strings.Trim(id, "./") == "" { // the path would match no route, as on a site without them
		return nil, api.NotFound.Errorf("cannot find operation %q; see roost operation list", id)
	}
	return callOperations[api.Operation](ctx, c, method, "/"+url.PathEscape(id)+suffix)
}

// callOperations calls a route below /v1/operations, which release 0.4 does not have.
func callOperations[T any](ctx context.Context, c *Client, method, suffix string) (*T, error) {
	out, err := callFor[T](ctx, c, method, "/v1/operations"+suffix, nil)
	if api.CodeNoRoute.In(err) {
		return out, &api.Problem{
			Kind: api.NotFound, Code: api.CodeNoRoute, Status: http.StatusNotFound,
			Detail: "cannot use operations: the active controller runs an earlier release of Roost",
			Hint:   "update the site; until then, use roost site status, roost update status and roost backup status",
		}
	}
	return out, err
}
