package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

const disksPath = "/v1/node/disks?id="

// UploadDisks sends the disks that the site has ordered from this host for a backup of data.
func (c *Client) UploadDisks(ctx context.Context, id string, stream io.Reader) error {
	body, err := c.transferDisks(ctx, http.MethodPut, id, stream)
	if err != nil {
		return err
	}
	return body.Close()
}

// DownloadDisks returns the disks that the site has ordered this host to restore.
func (c *Client) DownloadDisks(ctx context.Context, id string) (io.ReadCloser, error) {
	return c.transferDisks(ctx, http.MethodGet, id, nil)
}

func (c *Client) transferDisks(ctx context.Context, method, id string, body io.Reader) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.URL()+disksPath+url.QueryEscape(id), body)
	if err != nil {
		return nil, fmt.Errorf("cannot create request: %w", err)
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/octet-stream")
	}
	response, err := c.do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		return nil, problem(response)
	}
	return response.Body, nil
}
