package server

import (
	"context"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/rest"
	"roost/appliance/store"
)

type vmAPI struct {
	vms   *vm.Manager
	usage *usage.Manager
}

// VMRoutes returns the routes of VMs, their operations and their imports.
func VMRoutes(m *vm.Manager, usage *usage.Manager) Routes {
	const (
		get, post, remove = http.MethodGet, http.MethodPost, http.MethodDelete
		one, operations   = "/v1/vms/{vm}", "/v1/vm-operations"
	)
	a := vmAPI{m, usage}
	routes := Routes{
		// A standby controller could not generate the secrets of OpenStack.
		on(get, "/v1/vms", reader, "listVMs", a.list).activeOnly().filteredForVMOperators(),
		on(get, one, reader, "showVM", a.show).activeOnly().orVMOperator(),
		// Guests print passwords.
		on(get, one+"/log", operator, "showLogOfVM", show("vm", m.Log)).audited("read serial log of VM").activeOnly().
			orVMOperator(),
		on(get, one+"/graphs", reader, "showGraphsOfVM", a.vmGraphs).reads("period").activeOnly(),
		onStream(get, one+"/screen", operator, "openScreenOfVM", a.vmScreen).
			auditedByHandler(vm.ActionConsole).producing(rest.WebSocket).activeOnly().orVMOperator(),

		on(post, "/v1/vms", operator, "createVM", submit(m.Create)).audited(vm.ActionCreate).
			maxBody(2 * rest.BodyLimit),
		on(remove, one, operator, "deleteVM", act("vm", m.Delete)).audited(vm.ActionDelete),
		on(post, one+"/start", operator, "startVM", act("vm", m.Start)).audited(vm.ActionStart).anySession().
			orVMOperator(),
		on(post, one+"/stop", operator, "stopVM", act("vm", m.Stop)).audited(vm.ActionStop).anySession().
			orVMOperator(),
		// Release 0.4 would ignore a parameter of the route above.
		on(post, one+"/power-off", operator, "powerOffVM", act("vm", m.PowerOff)).
			audited(vm.ActionPowerOff).anySession().orVMOperator(),
		on(post, one+"/restart", operator, "restartVM", change("vm", m.Restart)).
			audited(vm.ActionRestart).optionalBody().anySession().orVMOperator(),
		on(post, one+"/resize", operator, "resizeVM", change("vm", m.Resize)).audited(vm.ActionResize),
		on(post, one+"/migrate", operator, "migrateVM", change("vm", m.Migrate)).
			audited(vm.ActionMigrate).optionalBody().anySession(),

		on(post, one+"/disks", operator, "addDiskToVM", change("vm", m.AddDisk)).audited(vm.ActionAddDisk),
		on(remove, one+"/disks/{disk}", operator, "removeDiskOfVM", onPartOfVM("disk", m.RemoveDisk)).
			audited(vm.ActionRemoveDisk),
		on(post, one+"/nics", operator, "addNICToVM", change("vm", m.AddNIC)).audited(vm.ActionAddNIC).optionalBody(),
		on(remove, one+"/nics/{nic}", operator, "removeNICOfVM", onPartOfVM("nic", m.RemoveNIC)).
			audited(vm.ActionRemoveNIC),

		on(post, one+"/snapshots", operator, "takeSnapshotOfVM", change("vm", m.Snapshot)).
			audited(vm.ActionSnapshot).optionalBody().anySession(),
		on(remove, one+"/snapshots/{snapshot}", operator, "deleteSnapshotOfVM",
			onPartOfVM("snapshot", m.DeleteSnapshot)).audited(vm.ActionDeleteSnapshot),
		on(post, one+"/snapshots/{snapshot}/revert", operator, "revertVM", onPartOfVM("snapshot", m.Revert)).
			audited(vm.ActionRevert),

		on(get, operations, reader, "listVMOperations", a.operations).reads("vm").filteredForVMOperators(),
		on(get, operations+"/{operation}", reader, "showVMOperation", a.operation).filteredForVMOperators(),
		on(post, operations+"/{operation}/cancel", operator, "cancelVMOperation", act("operation", m.Cancel)).
			audited(vm.ActionCancel),
	}
	return append(routes, vmImportRoutes(m)...)
}

func (a vmAPI) vmGraphs(c *call, _ *nothing) (*api.Graphs, error) {
	id, err := a.vms.ID(c.ctx, c.path("vm"))
	if err != nil {
		return nil, err
	}
	return a.usage.VMGraphs(id, c.request.URL.Query().Get("period"))
}

// onPartOfVM adapts a method that takes a VM and the path parameter of one of its parts.
func onPartOfVM(
	part string, method func(context.Context, store.Actor, string, string) (*api.VMOperation, error),
) func(*call, *nothing) (*api.VMOperation, error) {
	return func(c *call, _ *nothing) (*api.VMOperation, error) {
		return method(c.ctx, c.by, c.path("vm"), c.path(part))
	}
}
