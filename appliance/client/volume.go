package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// RepairVolume starts the repair of a volume's file system, or returns the one in progress.
func (c *Client) RepairVolume(ctx context.Context, pool, image string) (*api.VolumeRepair, error) {
	out := &api.VolumeRepair{}
	path := "/v1/volumes/" + url.PathEscape(pool) + "/" + url.PathEscape(image) + "/repair"
	_, err := c.call(ctx, http.MethodPost, path, nil, out)
	return out, err
}

// VolumeRepairs returns the recent repairs of volumes.
func (c *Client) VolumeRepairs(ctx context.Context) (*api.VolumeRepairs, error) {
	out := &api.VolumeRepairs{}
	_, err := c.call(ctx, http.MethodGet, "/v1/volumes/repairs", nil, out)
	return out, err
}
