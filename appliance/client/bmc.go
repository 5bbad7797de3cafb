package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"roost/appliance/api"
)

// callHost calls a route below a host. It returns nil for the status 202.
func callHost[T any](ctx context.Context, c *Client, method, host, path string, in any) (*T, error) {
	out := new(T)
	status, err := c.call(ctx, method, "/v1/hosts/"+url.PathEscape(host)+path, in, out)
	if err != nil || status == http.StatusAccepted {
		return nil, err
	}
	return out, nil
}

// BMC returns the record of a host's BMC.
func (c *Client) BMC(ctx context.Context, host string) (*api.BMC, error) {
	return callHost[api.BMC](ctx, c, http.MethodGet, host, "/bmc", nil)
}

// RegisterBMC tests and stores the access to a host's BMC. If that is empty, the host creates an account in band.
func (c *Client) RegisterBMC(ctx context.Context, host string, access api.BMCAccess) (*api.BMC, error) {
	return callHost[api.BMC](ctx, c, http.MethodPut, host, "/bmc", access)
}

// CheckBMC polls a host's BMC now.
func (c *Client) CheckBMC(ctx context.Context, host string) (*api.BMC, error) {
	return callHost[api.BMC](ctx, c, http.MethodPost, host, "/bmc/check", nil)
}

// RemoveBMC deletes the record and the password of a host's BMC.
func (c *Client) RemoveBMC(ctx context.Context, host string) (*api.BMC, error) {
	return callHost[api.BMC](ctx, c, http.MethodDelete, host, "/bmc", nil)
}

// Sensors returns the last reading of a host's sensors.
func (c *Client) Sensors(ctx context.Context, host string) (*api.Sensors, error) {
	return callHost[api.Sensors](ctx, c, http.MethodGet, host, "/sensors", nil)
}

// Power switches the power of a host, and waits for the BMC's confirmation.
func (c *Client) Power(ctx context.Context, host string, want api.PowerRequest) (*api.PowerResult, error) {
	return callHost[api.PowerResult](ctx, c, http.MethodPost, host, "/power", want)
}

// Reinstall locks a host and resets it into the installer. It returns nil while workloads are leaving the host, and
// must then be called again.
func (c *Client) Reinstall(ctx context.Context, host string, want api.ReinstallRequest) (*api.AdminResult, error) {
	return callHost[api.AdminResult](ctx, c, http.MethodPost, host, "/reinstall", want)
}

// ReportBMC sends the result of this host's in-band access, and waits up to d for a request.
func (c *Client) ReportBMC(ctx context.Context, report *api.BMCReport, d time.Duration) (*api.BMCOrders, error) {
	out := &api.BMCOrders{}
	_, err := c.call(ctx, http.MethodPost, "/v1/node/bmc?wait="+wait(d), report, out)
	return out, err
}
