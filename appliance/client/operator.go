package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
	"roost/images"
)

// Operators returns the operators, sorted by name.
func (c *Client) Operators(ctx context.Context) ([]api.Operator, error) {
	items, _, err := list[api.Operator](ctx, c, "/v1/site/operators")
	return items, err
}

// SetOperator adds an operator, or changes the name or rights of an existing one. Only Fingerprint, Name, Role, VMs,
// Until, Permanent, Key and Replace are used.
func (c *Client) SetOperator(ctx context.Context, operator api.Operator) (*api.Operator, error) {
	out := &api.Operator{}
	_, err := c.call(ctx, http.MethodPut, operatorPath(operator.Fingerprint), operator, out)
	return out, err
}

// RemoveOperator revokes an operator's key. See [api.Operator.RetiresShared] for a further effect.
func (c *Client) RemoveOperator(ctx context.Context, key images.Digest) (*api.Operator, error) {
	out := &api.Operator{}
	_, err := c.call(ctx, http.MethodDelete, operatorPath(key), nil, out)
	return out, err
}

// RotateCredentials replaces an operator's personal credentials for Ceph and OpenStack.
func (c *Client) RotateCredentials(ctx context.Context, key images.Digest) (*api.Operator, error) {
	out := &api.Operator{}
	_, err := c.call(ctx, http.MethodPost, operatorPath(key)+"/rotate", nil, out)
	return out, err
}

// RenewOperator returns a new PEM certificate chain for the key of this connection.
func (c *Client) RenewOperator(ctx context.Context) (string, error) {
	response := struct {
		Certificate string `json:"certificate"`
	}{}
	_, err := c.call(ctx, http.MethodPost, "/v1/operator/certificate", nil, &response)
	return response.Certificate, err
}

// Ticket lets a browser sign in to the console once. Only Role and Device are used. It also returns the sign-in URL,
// on the controller that responded.
func (c *Client) Ticket(ctx context.Context, want api.Ticket) (ticket *api.Ticket, address string, err error) {
	ticket = &api.Ticket{}
	_, err = c.call(ctx, http.MethodPost, "/v1/operator/ticket", want, ticket)
	return ticket, "https://" + c.controllers.endpoints()[0] + "/enter/" + url.PathEscape(ticket.Ticket), err
}

// Sessions returns the caller's console sessions, or all sessions for an admin.
func (c *Client) Sessions(ctx context.Context) ([]api.Session, error) {
	items, _, err := list[api.Session](ctx, c, "/v1/sessions")
	return items, err
}

// EndSession signs a browser out, and returns its session.
func (c *Client) EndSession(ctx context.Context, id string) (*api.Session, error) {
	out := &api.Session{}
	_, err := c.call(ctx, http.MethodPost, "/v1/sessions/"+url.PathEscape(id)+"/end", nil, out)
	return out, err
}

// ConsoleCertificate returns the installed console certificate.
func (c *Client) ConsoleCertificate(ctx context.Context) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodGet, certificatePath, nil, out)
	return out, err
}

// InstallCertificate installs a console certificate. Only Chain and Key are used.
func (c *Client) InstallCertificate(
	ctx context.Context,
	want api.ConsoleCertificate,
) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodPut, certificatePath, want, out)
	return out, err
}

// RemoveCertificate removes the console certificate, and returns it.
func (c *Client) RemoveCertificate(ctx context.Context) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodDelete, certificatePath, nil, out)
	return out, err
}

const certificatePath = "/v1/site/certificate"

func operatorPath(key images.Digest) string {
	return "/v1/site/operators/" + url.PathEscape(string(key))
}
