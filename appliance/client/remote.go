package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"roost/appliance/api"
)

const jsonLines = "application/x-ndjson"

// AwaitRemoteRequest waits up to d for an operator's request to this host. It returns nil if there is none.
func (c *Client) AwaitRemoteRequest(ctx context.Context, d time.Duration) (*api.RemoteRequest, error) {
	request := &api.RemoteRequest{}
	status, err := c.call(ctx, http.MethodGet, "/v1/node/journal?wait="+wait(d), nil, request)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return request, nil
}

// Respond streams this host's output for a request, until it ends or the operator disconnects. It copies the operator's
// input to input.
func (c *Client) Respond(ctx context.Context, id string, output io.Reader, input io.Writer) error {
	response, err := c.send(ctx, "/v1/node/journal/"+url.PathEscape(id), jsonLines, output)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(input, response.Body)
	return err
}
