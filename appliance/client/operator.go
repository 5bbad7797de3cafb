package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
	"roost/images"
)

// Operators returns who may use the site, by name.
func (c *Client) Operators(ctx context.Context) ([]api.Operator, error) {
	items, _, err := list[api.Operator](ctx, c, "/v1/site/operators")
	return items, err
}

// SetOperator adds an operator, or gives one who is there another name or role. Fingerprint, Name, Role, Key and
// Replace are read.
func (c *Client) SetOperator(ctx context.Context, operator api.Operator) (*api.Operator, error) {
	out := &api.Operator{}
	_, err := c.call(ctx, http.MethodPut, operatorPath(operator.Fingerprint), operator, out)
	return out, err
}

// RemoveOperator has the site refuse an operator's key from now on, and returns what they may still hold of its
// components.
func (c *Client) RemoveOperator(ctx context.Context, key images.Digest) (*api.Operator, error) {
	out := &api.Operator{}
	_, err := c.call(ctx, http.MethodDelete, operatorPath(key), nil, out)
	return out, err
}

// RenewOperator returns a new certificate, PEM chain, over the key of this connection.
func (c *Client) RenewOperator(ctx context.Context) (string, error) {
	answer := struct {
		Certificate string `json:"certificate"`
	}{}
	_, err := c.call(ctx, http.MethodPost, "/v1/operator/certificate", nil, &answer)
	return answer.Certificate, err
}

// Ticket lets a browser sign in to the console once. Of want, Role and Device are read. It also returns the address for
// the browser, which is that of the controller that answered.
func (c *Client) Ticket(ctx context.Context, want api.Ticket) (ticket *api.Ticket, address string, err error) {
	ticket = &api.Ticket{}
	_, err = c.call(ctx, http.MethodPost, "/v1/operator/ticket", want, ticket)
	return ticket, "https://" + c.controllers.places()[0] + "/enter/" + url.PathEscape(ticket.Ticket), err
}

// Sessions returns the browsers that are signed in to the console: your own, and for admins all.
func (c *Client) Sessions(ctx context.Context) ([]api.Session, error) {
	items, _, err := list[api.Session](ctx, c, "/v1/sessions")
	return items, err
}

// EndSession signs a browser out, and returns what is known of it.
func (c *Client) EndSession(ctx context.Context, id string) (*api.Session, error) {
	out := &api.Session{}
	_, err := c.call(ctx, http.MethodPost, "/v1/sessions/"+url.PathEscape(id)+"/end", nil, out)
	return out, err
}

// ConsoleCertificate returns the site's own certificate for its console.
func (c *Client) ConsoleCertificate(ctx context.Context) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodGet, certificatePath, nil, out)
	return out, err
}

// InstallCertificate gives the console a certificate of the site's own. Chain and Key are read.
func (c *Client) InstallCertificate(
	ctx context.Context,
	want api.ConsoleCertificate,
) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodPut, certificatePath, want, out)
	return out, err
}

// RemoveCertificate takes it back, and returns what it was.
func (c *Client) RemoveCertificate(ctx context.Context) (*api.ConsoleCertificate, error) {
	out := &api.ConsoleCertificate{}
	_, err := c.call(ctx, http.MethodDelete, certificatePath, nil, out)
	return out, err
}

const certificatePath = "/v1/site/certificate"

func operatorPath(key images.Digest) string {
	return "/v1/site/operators/" + url.PathEscape(string(key))
}
