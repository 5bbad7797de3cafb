package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// Receivers returns the alarm receivers, sorted by name.
func (c *Client) Receivers(ctx context.Context) ([]api.Receiver, error) {
	items, _, err := list[api.Receiver](ctx, c, "/v1/receivers")
	return items, err
}

// SetReceiver adds a receiver, or replaces the one with the same name.
func (c *Client) SetReceiver(ctx context.Context, r api.Receiver) (*api.Receiver, error) {
	return c.receiver(ctx, http.MethodPut, r.Name, "", r)
}

// RemoveReceiver removes a receiver.
func (c *Client) RemoveReceiver(ctx context.Context, name string) (*api.Receiver, error) {
	return c.receiver(ctx, http.MethodDelete, name, "", nil)
}

// TestReceiver sends a test notification now. It fails if the receiver does not accept it.
func (c *Client) TestReceiver(ctx context.Context, name string) (*api.Receiver, error) {
	return c.receiver(ctx, http.MethodPost, name, "/test", nil)
}

func (c *Client) receiver(ctx context.Context, method, name, verb string, in any) (*api.Receiver, error) {
	out := &api.Receiver{}
	_, err := c.call(ctx, method, "/v1/receivers/"+url.PathEscape(name)+verb, in, out)
	return out, err
}

// Metrics writes the site's metrics in the Prometheus text format.
func (c *Client) Metrics(ctx context.Context, w io.Writer) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URL()+"/metrics", nil)
	if err != nil {
		return fmt.Errorf("cannot create request: %w", err)
	}
	response, err := c.do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return problem(response)
	}
	if _, err := io.Copy(w, response.Body); err != nil {
		return fmt.Errorf("cannot read metrics: %w", err)
	}
	return nil
}
