package server

import (
	"net/http"
	"reflect"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/rest"
)

func (s *Server) vmImportRoutes() []route {
	const all, one = "/v1/vm-imports", "/v1/vm-imports/{operation}"
	m := s.config.VMs
	write := onStream(http.MethodPut, one+"/disks/{disk}", operator, "writeChunkOfImportedDisk", nil).
		audited(vm.ActionWriteDisk).reads("chunk").consuming(rest.Bytes)
	write.Out = reflect.TypeFor[api.VMChunks]()
	write.Stream = func(c *call, w http.ResponseWriter) error {
		var out *api.VMChunks
		at, err := chunkOf(c)
		if err == nil {
			out, err = m.WriteChunk(c.ctx, at, c.request.Body)
		}
		if err != nil {
			s.refuse(c, write, w, err)
			return nil
		}
		rest.WriteJSON(w, out)
		return nil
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
		on(http.MethodGet, write.Path, operator, "listChunksOfImportedDisk", digests).reads("chunk").activeOnly().
			audited("read digests of imported disk"),
		write,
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
