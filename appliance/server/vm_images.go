package server

import (
	"context"
	"net/http"
	"reflect"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/rest"
)

func (s *Server) vmImageRoutes() []route {
	const all, one = "/v1/vm-images", "/v1/vm-images/{image}"
	m := s.config.VMImages
	write := onStream(http.MethodPut, one+"/file", operator, "writeVMImage", nil).
		audited("write vm image").reads("offset").consuming(rest.Bytes)
	write.Out = reflect.TypeFor[api.VMImage]()
	write.Stream = func(c *call, w http.ResponseWriter) error {
		image, err := s.writeVMImage(c)
		if err != nil {
			s.refuse(c, write, w, err)
			return nil
		}
		rest.WriteJSON(w, image)
		return nil
	}
	return []route{
		on(http.MethodGet, all, reader, "listVMImages", list(m.List)).activeOnly(),
		on(http.MethodPost, all, operator, "addVMImage", submit(m.Add)).audited("add vm image"),
		on(http.MethodGet, one, reader, "showVMImage", show("image", m.Get)).activeOnly(),
		on(http.MethodDelete, one, operator, "removeVMImage", s.removeVMImage).audited("remove vm image"),
		write,
	}
}

func (s *Server) writeVMImage(c *call) (*api.VMImage, error) {
	offset, err := strconv.ParseInt(c.request.URL.Query().Get("offset"), 10, 64)
	if err != nil {
		return nil, api.Invalid.Errorf("cannot read request: the query parameter offset must be a number of bytes")
	}
	return s.config.VMImages.Write(c.path("image"), offset, c.request.Body)
}

func (s *Server) removeVMImage(c *call, _ *nothing) (nothing, error) {
	image, err := s.config.VMImages.Get(c.ctx, c.path("image"))
	if err == nil {
		err = refuseSnapshot(c.ctx, image, s.config.VMs.Show)
	}
	if err != nil {
		return nothing{}, err
	}
	return nothing{}, s.config.VMImages.Remove(c.ctx, c.by, image.ID)
}

// refuseSnapshot returns an error if an image is a snapshot of a VM that may still exist. Only the VM's own operation
// deletes the snapshots of its volumes too, waits for a revert, and appears among its events.
func refuseSnapshot(
	ctx context.Context, image *api.VMImage, showVM func(ctx context.Context, id string) (*api.VM, error),
) error {
	if image.SnapshotOf == "" {
		return nil
	}
	vm, err := showVM(ctx, image.SnapshotOf)
	switch {
	case api.NotFound.In(err):
		return nil
	case err != nil:
		return err
	}
	ref := vm.Name
	if api.ValidateVMName(ref) != nil {
		ref = vm.ID
	}
	problem := api.Conflict.Errorf("cannot remove image %s: it is the snapshot %s of the VM %s", image.Name,
		image.Snapshot, vm.Name)
	problem.Hint = "to delete it for good, run roost vm snapshot " + ref + " " + image.Snapshot + " --delete"
	return problem
}
