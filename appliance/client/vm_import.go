package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// In the methods for imported VMs, id is that of the operation, and disk is a name from its request.

func vmImportPath(id string) string { return "/v1/vm-imports/" + url.PathEscape(id) }

func vmChunkPath(id, disk string, index int) string {
	return fmt.Sprintf("%s/disks/%s?chunk=%d", vmImportPath(id), url.PathEscape(disk), index)
}

// ImportVM starts the creation of a VM from disks that the caller then sends. If the caller has an identical one in
// progress, it returns that.
func (c *Client) ImportVM(ctx context.Context, in api.VMImportRequest) (*api.VMImport, error) {
	return callFor[api.VMImport](ctx, c, http.MethodPost, "/v1/vm-imports", in)
}

// VMChunks returns the digests of up to [api.VMChunksPerPage] chunks that the site has of a disk, from an index.
func (c *Client) VMChunks(ctx context.Context, id, disk string, first int) (*api.VMChunks, error) {
	return callFor[api.VMChunks](ctx, c, http.MethodGet, vmChunkPath(id, disk, first), nil)
}

// WriteVMChunk replaces a chunk of a disk. An empty one stands for zeros.
func (c *Client) WriteVMChunk(ctx context.Context, id, disk string, index int, chunk []byte) error {
	return c.putBytes(ctx, vmChunkPath(id, disk, index), chunk, &api.VMChunks{})
}

// CommitVMImport ends the transfer of the disks. The operation then starts the VM.
func (c *Client) CommitVMImport(ctx context.Context, id string, in api.VMImportCommit) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmImportPath(id)+"/commit", in)
}
