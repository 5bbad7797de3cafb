package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"roost/appliance/api"
)

func addAsOf(query url.Values, asOf time.Time) {
	if !asOf.IsZero() {
		query.Set("asOf", asOf.UTC().Format(time.RFC3339Nano))
	}
}

// backupURL returns the path and the query of a request for a part of a backup.
func backupURL(backup, part string, asOf time.Time, query url.Values) string {
	addAsOf(query, asOf)
	return "/v1/backups/" + url.PathEscape(backup) + "/" + part + "?" + query.Encode()
}

// BackupFiles lists a directory in a backup that has a tree.
func (c *Client) BackupFiles(ctx context.Context, at api.BackupPath) (all []api.BackupFile, err error) {
	for query := (url.Values{"path": {at.Path}}); ; {
		path := backupURL(at.Backup, "files", at.AsOf, query)
		page, err := callFor[api.BackupFiles](ctx, c, http.MethodGet, path, nil)
		all = append(all, page.Items...)
		if err != nil || page.Next == "" {
			return all, err
		}
		query.Set("after", page.Next)
	}
}

// FetchBackupFiles calls read with a tar archive that has a file or a directory of such a backup at its top. It fails
// unless the archive was complete.
func (c *Client) FetchBackupFiles(ctx context.Context, at api.BackupPath, read func(io.Reader) error) error {
	path := backupURL(at.Backup, "content", at.AsOf, url.Values{"path": {at.Path}})
	response, err := c.transfer(ctx, http.MethodGet, path, nil, "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err = read(response.Body); err == nil {
		_, err = io.Copy(io.Discard, response.Body) // the trailers follow
	}
	if reason := response.Trailer.Get(api.ContentErrorTrailer); reason != "" {
		return errors.New(reason)
	}
	if response.Trailer.Get(api.ContentEndTrailer) == "" {
		return cmp.Or(err, errors.New("the connection to the site was lost; repeat the command"))
	}
	return err
}

// BackupChunk returns a chunk of a disk in a backup, or nothing if it is all zeros.
func (c *Client) BackupChunk(
	ctx context.Context, b *api.DataBackup, asOf time.Time, disk string, index int64,
) ([]byte, error) {
	path := backupURL(b.ID, "disks/"+url.PathEscape(disk), asOf, url.Values{"chunk": {strconv.FormatInt(index, 10)}})
	response, err := c.transfer(ctx, http.MethodGet, path, nil, "")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	chunk, err := io.ReadAll(io.LimitReader(response.Body, b.ChunkSize+1))
	if err != nil {
		return nil, fmt.Errorf("cannot read the disk %s: %w", disk, err)
	}
	return chunk, nil
}
