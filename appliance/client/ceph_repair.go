package client

import (
	"context"
	"net/http"

	"roost/appliance/api"
)

// RepairCeph starts a repair of Ceph on a host, whose record then gets the result.
func (c *Client) RepairCeph(ctx context.Context, request api.CephRepairRequest) (*api.CephRepair, error) {
	out := &api.CephRepair{}
	_, err := c.call(ctx, http.MethodPost, "/v1/ceph/repair", request, out)
	return out, err
}
