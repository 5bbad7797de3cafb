package client

import (
	"context"
	"net/http"
	"time"

	"roost/appliance/api"
)

const (
	quorumPath   = "/v1/site/quorum"
	probeTimeout = 5 * time.Second
)

// QuorumState returns the responding controller's view of the quorum. The client must use the site's root key.
func (c *Client) QuorumState(ctx context.Context) (*api.QuorumState, error) {
	out := &api.QuorumState{}
	_, err := c.call(ctx, http.MethodGet, quorumPath, nil, out)
	return out, err
}

// RecoverQuorum asks a controller to become the only one. It returns when the controller has accepted the request;
// [Client.QuorumState] shows the outcome. The client must use the site's root key.
func (c *Client) RecoverQuorum(ctx context.Context, want api.QuorumRecovery) (*api.QuorumChecks, error) {
	out := &api.QuorumChecks{}
	_, err := c.call(ctx, http.MethodPost, quorumPath+"/recover", want, out)
	return out, err
}

// Responds reports whether a controller of this site completes a TLS handshake at a URL within a few seconds.
func (c *Client) Responds(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := c.controllers.dialTLS(ctx, c.tls, endpoint(url))
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
