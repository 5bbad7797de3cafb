package server

import (
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/rest"
)

func vmImportRoutes(m *vm.Manager) []route {
	const all, one = "/v1/vm-imports", "/v1/vm-imports/{operation}"
	const disk = one + "/disks/{disk}"
	write := func(c *call) (*api.VMChunks, error) {
		at, err := chunkOf(c)
		if err != nil {
			return nil, err
		}
		return m.WriteChunk(c.ctx, at, c.request.Body)
	}
	digests := func(c *call, _ *nothing) (*api.VMChunks, error) {
		at, err := chunkOf(c)
		if err != nil {
			return nil, err
		}
		return m.Chunks(c.ctx, at)
	}
	return []route{
		on(http.MethodPost, all, operator, "importVM", submit(m.Import)).audited(vm.ActionCreate).withDryRun(),
		// Digests reveal a disk's content to those who can guess it.
		on(http.MethodGet, disk, operator, "listChunksOfImportedDisk", digests).reads("chunk").activeOnly().
			audited("read digests of imported disk"),
		onUpload(http.MethodPut, disk, operator, "writeChunkOfImportedDisk", rest.Bytes, write).
			audited(vm.ActionWriteDisk).reads("chunk"),
		on(http.MethodPost, one+"/commit", operator, "commitVMImport", change("operation", m.Commit)).
			audited(vm.ActionCommit),
	}
}

func chunkOf(c *call) (vm.Chunk, error) {
	index, err := strconv.Atoi(c.request.URL.Query().Get("chunk"))
	if err != nil {
		return vm.Chunk{}, api.Invalid.Errorf("cannot read request: the query parameter chunk must be a number")
	}
	return vm.Chunk{Operation: c.path("operation"), Disk: c.path("disk"), Index: index}, nil
}
