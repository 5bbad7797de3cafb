package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"roost/appliance/api"
)

// Enroll requests enrollment of an unknown machine. The client certificate must have the same key as the certificate
// request.
func (c *Client) Enroll(ctx context.Context, enrollment api.Enrollment) (*api.Host, error) {
	host := &api.Host{}
	_, err := c.call(ctx, http.MethodPost, "/v1/enrolment", enrollment, host)
	return host, err
}

// AwaitGrant waits up to d for the operator's decision. It returns nil when none has been made yet.
func (c *Client) AwaitGrant(ctx context.Context, d time.Duration) (*api.Grant, error) {
	grant := &api.Grant{}
	status, err := c.call(ctx, http.MethodGet, "/v1/enrolment?wait="+wait(d), nil, grant)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return grant, nil
}

// SendLog sends what programs on this host logged.
func (c *Client) SendLog(ctx context.Context, log api.HostLog) error {
	_, err := c.call(ctx, http.MethodPost, "/v1/node/log", log, nil)
	return err
}

// Adopt requests readmission of this host to a site that was restored from a backup. It returns the record under which
// the host waits for approval.
func (c *Client) Adopt(ctx context.Context, adoption api.Adoption) (*api.Host, error) {
	host := &api.Host{}
	_, err := c.call(ctx, http.MethodPost, "/v1/node/adopt", adoption, host)
	return host, err
}

// Join requests this host's credentials for a component.
func (c *Client) Join(ctx context.Context, component string, join api.CredentialRequest) (*api.Credentials, error) {
	out := &api.Credentials{}
	_, err := c.call(ctx, http.MethodPost, "/v1/node/components/"+url.PathEscape(component), join, out)
	return out, err
}

// Claim sends the VMs that this host holds, and returns the site's decision.
func (c *Client) Claim(ctx context.Context, claim api.Claim) (*api.ClaimResult, error) {
	out := &api.ClaimResult{}
	_, err := c.call(ctx, http.MethodPost, "/v1/node/claim", claim, out)
	return out, err
}

// Renew returns a new certificate chain for a certificate request; both are PEM.
func (c *Client) Renew(ctx context.Context, request string) (string, error) {
	response := struct {
		Certificate string `json:"certificate"`
	}{}
	_, err := c.call(ctx, http.MethodPost, "/v1/node/certificate", map[string]string{"request": request}, &response)
	return response.Certificate, err
}

// Poll sends the status of a topic, and waits for changed orders. It uses HTTP/1.1, so that canceling the request
// closes a connection that may be dead.
func (c *Client) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	out := &api.PollResponse{}
	_, err := c.callWith(ctx, &http.Client{Transport: c.plain}, http.MethodPost, "/v1/node/poll/"+topic, in, out)
	return out, err
}
