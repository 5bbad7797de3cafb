package client

import (
	"context"
	"net/http"
	"net/url"

	"roost/appliance/api"
)

// In the methods for VMs, vm is a name or a UUID. Those that change a VM return an operation, which continues on the
// site; [Client.VMOperation] has its result.

func vmPath(vm string, parts ...string) string {
	path := "/v1/vms/" + url.PathEscape(vm)
	for _, part := range parts {
		path += "/" + url.PathEscape(part)
	}
	return path
}

// VMs returns the VMs of the site's default project.
func (c *Client) VMs(ctx context.Context) (*api.VMs, error) {
	return callFor[api.VMs](ctx, c, http.MethodGet, "/v1/vms", nil)
}

// VM returns a VM with its disks and snapshots.
func (c *Client) VM(ctx context.Context, vm string) (*api.VM, error) {
	return callFor[api.VM](ctx, c, http.MethodGet, vmPath(vm), nil)
}

// VMLog returns the end of a VM's serial log.
func (c *Client) VMLog(ctx context.Context, vm string) (*api.VMLog, error) {
	return callFor[api.VMLog](ctx, c, http.MethodGet, vmPath(vm, "log"), nil)
}

// VMGraphs returns the usage of a VM during one of [api.Periods].
func (c *Client) VMGraphs(ctx context.Context, vm, period string) (*api.Graphs, error) {
	return callFor[api.Graphs](ctx, c, http.MethodGet, vmPath(vm, "graphs")+"?period="+url.QueryEscape(period), nil)
}

// CreateVM creates and starts a VM.
func (c *Client) CreateVM(ctx context.Context, in api.VMRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, "/v1/vms", in)
}

// DeleteVM deletes a VM with its disks and snapshots.
func (c *Client) DeleteVM(ctx context.Context, vm string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodDelete, vmPath(vm), nil)
}

// StartVM starts a VM.
func (c *Client) StartVM(ctx context.Context, vm string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "start"), nil)
}

// StopVM shuts a VM down.
func (c *Client) StopVM(ctx context.Context, vm string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "stop"), nil)
}

// PowerOffVM stops a VM without waiting for its guest.
func (c *Client) PowerOffVM(ctx context.Context, vm string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "power-off"), nil)
}

// RestartVM restarts a VM.
func (c *Client) RestartVM(ctx context.Context, vm string, in api.VMRestartRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "restart"), in)
}

// ResizeVM changes the CPUs or the memory of a VM, or grows a disk.
func (c *Client) ResizeVM(ctx context.Context, vm string, in api.VMResizeRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "resize"), in)
}

// MigrateVM moves a VM to another hypervisor.
func (c *Client) MigrateVM(ctx context.Context, vm string, in api.VMMigrateRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "migrate"), in)
}

// AddVMDisk adds an empty disk to a VM.
func (c *Client) AddVMDisk(ctx context.Context, vm string, in api.VMDiskRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "disks"), in)
}

// RemoveVMDisk removes a disk or CD-ROM from a VM, and deletes it unless it has [api.VMDisk.Keep].
func (c *Client) RemoveVMDisk(ctx context.Context, vm, disk string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodDelete, vmPath(vm, "disks", disk), nil)
}

// AddVMNIC adds a network interface to a VM.
func (c *Client) AddVMNIC(ctx context.Context, vm string, in api.VMNICRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "nics"), in)
}

// RemoveVMNIC removes the network interface with a MAC address or port ID from a VM.
func (c *Client) RemoveVMNIC(ctx context.Context, vm, nic string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodDelete, vmPath(vm, "nics", nic), nil)
}

// SnapshotVM takes a snapshot of the disks of a VM.
func (c *Client) SnapshotVM(ctx context.Context, vm string, in api.VMSnapshotRequest) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "snapshots"), in)
}

// DeleteVMSnapshot deletes a snapshot of a VM.
func (c *Client) DeleteVMSnapshot(ctx context.Context, vm, snapshot string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodDelete, vmPath(vm, "snapshots", snapshot), nil)
}

// RevertVM returns the disks of a stopped VM to a snapshot.
func (c *Client) RevertVM(ctx context.Context, vm, snapshot string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, vmPath(vm, "snapshots", snapshot, "revert"), nil)
}

// VMOperations returns the recent operations on a VM, or on all if vm is empty.
func (c *Client) VMOperations(ctx context.Context, vm string) (*api.VMOperations, error) {
	return callFor[api.VMOperations](ctx, c, http.MethodGet, "/v1/vm-operations?vm="+url.QueryEscape(vm), nil)
}

// VMOperation returns the progress or the result of an operation.
func (c *Client) VMOperation(ctx context.Context, id string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodGet, "/v1/vm-operations/"+url.PathEscape(id), nil)
}

// CancelVMOperation has the creation of a VM undone, unless it is complete.
func (c *Client) CancelVMOperation(ctx context.Context, id string) (*api.VMOperation, error) {
	return callFor[api.VMOperation](ctx, c, http.MethodPost, "/v1/vm-operations/"+url.PathEscape(id)+"/cancel", nil)
}
