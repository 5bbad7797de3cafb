package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"roost/appliance/api"
)

// Status says how safe the site is.
func (c *Client) Status(ctx context.Context) (*api.SiteStatus, error) {
	out := &api.SiteStatus{}
	_, err := c.call(ctx, http.MethodGet, "/v1/site/status", nil, out)
	return out, knowsBackups(err)
}

// Backup writes a new backup of the site to w.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	return c.fetch(ctx, "/v1/site/backup", w)
}

// NodeBackup writes the backup to w with which this machine is to begin as the site's controller.
func (c *Client) NodeBackup(ctx context.Context, w io.Writer) error {
	return c.fetch(ctx, "/v1/node/backup", w)
}

func (c *Client) fetch(ctx context.Context, path string, w io.Writer) error {
	response, err := c.transfer(ctx, http.MethodGet, path, nil, "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(w, response.Body); err != nil {
		return fmt.Errorf("cannot fetch backup: %w", err)
	}
	return nil
}

// Restore has the site go on from a backup. The key is that of the backup, empty when the controller can open it.
func (c *Client) Restore(ctx context.Context, backup io.Reader, key string) (*api.Restoration, error) {
	response, err := c.transfer(ctx, http.MethodPost, "/v1/site/restore", backup, key)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	out := &api.Restoration{}
	if err := json.NewDecoder(io.LimitReader(response.Body, maxAnswer)).Decode(out); err != nil {
		return nil, fmt.Errorf("cannot read answer to the restoration: %w", err)
	}
	return out, nil
}

func (c *Client) transfer(
	ctx context.Context, method, path string, body io.Reader, key string,
) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.URL()+path, body)
	if err != nil {
		return nil, fmt.Errorf("cannot make request: %w", err)
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/zip")
	}
	if key != "" {
		request.Header.Set(api.BackupKeyHeader, key)
	}
	response, err := c.do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		return nil, knowsBackups(problem(response))
	}
	return response, nil
}

var errTooOld = errors.New("the release of the site's controller is too old to make backups; update the site first")

// knowsBackups says what the answer of a controller means that knows no such route.
func knowsBackups(err error) error {
	if api.NotFound.In(err) && strings.Contains(err.Error(), "no such route") {
		return errTooOld
	}
	return err
}
