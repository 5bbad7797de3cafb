package server

import (
	"context"
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/rest"
)

type vmImageAPI struct {
	images *vmimage.Manager
	vms    *vm.Manager
}

// VMImageRoutes returns the routes of the images of VMs.
func VMImageRoutes(m *vmimage.Manager, vms *vm.Manager) Routes {
	a := vmImageAPI{m, vms}
	const all, one = "/v1/vm-images", "/v1/vm-images/{image}"
	return Routes{
		on(http.MethodGet, all, reader, "listVMImages", list(m.List)).activeOnly(),
		on(http.MethodPost, all, operator, "addVMImage", submit(m.Add)).audited("add vm image"),
		on(http.MethodGet, one, reader, "showVMImage", show("image", m.Get)).activeOnly(),
		on(http.MethodDelete, one, operator, "removeVMImage", a.removeVMImage).audited("remove vm image"),
		onUpload(http.MethodPut, one+"/file", operator, "writeVMImage", rest.Bytes, a.writeVMImage).
			audited("write vm image").reads("offset"),
	}
}

func (a vmImageAPI) writeVMImage(c *call) (*api.VMImage, error) {
	offset, err := strconv.ParseInt(c.request.URL.Query().Get("offset"), 10, 64)
	if err != nil {
		return nil, api.Invalid.Errorf("cannot read request: the query parameter offset must be a number of bytes")
	}
	return a.images.Write(c.path("image"), offset, c.request.Body)
}

func (a vmImageAPI) removeVMImage(c *call, _ *nothing) (nothing, error) {
	image, err := a.images.Get(c.ctx, c.path("image"))
	if err == nil {
		err = refuseSnapshot(c.ctx, image, a.vms.Show)
	}
	if err != nil {
		return nothing{}, err
	}
	return nothing{}, a.images.Remove(c.ctx, c.by, image.ID)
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
