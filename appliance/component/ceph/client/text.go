package client

import "context"

// Text runs a command that changes nothing, and returns its output for people.
func (c *Client) Text(ctx context.Context, command Command) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	out, err := c.run(ctx, nil, command...)
	return string(out), err
}
