package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

const dumpPath = "/v1/node/openstack/dump?id="

// RestoreOpenStack orders a restore of OpenStack's databases from a backup, or only plans it. The key is as for
// [Client.Restore]. The site's placement later has the result.
func (c *Client) RestoreOpenStack(
	ctx context.Context, backup io.Reader, key string, plan bool,
) (*api.CloudRestoration, error) {
	path := "/v1/openstack/restore"
	if plan {
		path += "/plan"
	}
	return postBackup[api.CloudRestoration](ctx, c, path, backup, key)
}

// UploadDump sends the dump of OpenStack's databases that the site has requested from this host with an ID.
func (c *Client) UploadDump(ctx context.Context, id string, dump io.Reader) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, c.URL()+dumpPath+url.QueryEscape(id), dump)
	if err != nil {
		return fmt.Errorf("cannot create request: %w", err)
	}
	request.Header.Set("Content-Type", "application/gzip")
	response, err := c.do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return problem(response)
	}
	return nil
}

// DownloadDump writes the dump of a pending restore to w. An error of the kind [api.Gone] is final; after any other,
// the caller should discard what was written and retry.
func (c *Client) DownloadDump(ctx context.Context, restore string, w io.Writer) error {
	return c.fetch(ctx, dumpPath+url.QueryEscape(restore), w)
}
