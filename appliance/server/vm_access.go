package server

import (
	"slices"

	"roost/appliance/api"
)

// vmAdmission is the way in which a route admits the role vm-operator.
type vmAdmission int

const (
	refusesVMOperators vmAdmission = iota
	admitsGrantedVM                // the path parameter vm must name one of their VMs
	admitsFiltered                 // the handler returns and changes only what is theirs
)

// orVMOperator also admits the operators of the VM in the path. For them, the handler finds its UUID in that path
// parameter, and a stream ends when they lose the VM.
func (r route) orVMOperator() route {
	r.vmOperators = admitsGrantedVM
	return r
}

// filteredForVMOperators admits all operators of single VMs. The handler must reveal nothing else of the site to them.
func (r route) filteredForVMOperators() route {
	r.vmOperators = admitsFiltered
	return r
}

// admitVMOperator checks a request of an operator of single VMs, and returns the UUID of the VM that it concerns, if it
// concerns one. It uses only their rights, so that neither its result nor its duration depends on other VMs.
func admitVMOperator(name string, rights api.Rights, need requirement) (id string, err error) {
	refusal := api.Denied.Errorf("cannot do this as operator/%s: your access is limited to the screens, serial logs, "+
		"power and tunnels of single VMs", name)
	refusal.Hint = "roost vm list shows them"
	switch {
	case need.vmOperators == admitsFiltered:
		return "", nil
	case need.vmOperators != admitsGrantedVM:
		return "", refusal
	case rights.HasVM(need.vm):
		return need.vm, nil
	}
	named := slices.DeleteFunc(slices.Clone(rights.VMs), func(vm api.GrantedVM) bool { return vm.Name != need.vm })
	switch len(named) {
	case 0:
		refusal.Detail = "cannot use VM " + api.Sanitize(need.vm, 100) + " as operator/" + name +
			": it is not one of your VMs"
		return "", refusal
	case 1:
		return named[0].ID, nil
	}
	problem := api.Conflict.Errorf("cannot use VM %s: %d of your VMs have this name", need.vm, len(named))
	problem.Hint = "use an ID from roost vm list -o wide"
	return "", problem
}

// seesVM reports whether the caller may know of the VM with a UUID, which is empty early in its creation.
func (c *call) seesVM(id string) bool { return c.role() != vmOperator || c.rights.HasVM(id) }

// present adapts a VM to an operator of single VMs. It has the name by which they select it, and no host.
func (c *call) present(vm *api.VM) {
	if c.role() != vmOperator {
		return
	}
	vm.Host = ""
	for i, nic := range vm.NICs {
		if nic.Diagnosis != nil && nic.Diagnosis.Kind != api.NICNeverSent { // the others concern the host
			vm.NICs[i].Diagnosis = nil
		}
	}
	for _, granted := range c.rights.VMs {
		if granted.ID == vm.ID {
			vm.Name = granted.Name
		}
	}
}

func (a vmAPI) list(c *call, _ *nothing) (*api.VMs, error) {
	all, err := a.vms.List(c.ctx)
	if err != nil {
		return nil, err
	}
	all.Items = slices.DeleteFunc(all.Items, func(vm api.VM) bool { return !c.seesVM(vm.ID) })
	for i := range all.Items {
		c.present(&all.Items[i])
	}
	return all, nil
}

func (a vmAPI) show(c *call, _ *nothing) (*api.VM, error) {
	vm, err := a.vms.Show(c.ctx, c.path("vm"))
	if c.role() == vmOperator && api.NotFound.In(err) {
		problem := api.NotFound.Errorf("cannot show VM %s: it was deleted, or restored as a new VM", c.path("vm"))
		problem.Hint = "ask an admin for access to the new one"
		return nil, problem
	}
	if err != nil {
		return nil, err
	}
	c.present(vm)
	return vm, nil
}

func (a vmAPI) operations(c *call, _ *nothing) (*api.VMOperations, error) {
	all, err := a.vms.Operations(c.ctx, c.request.URL.Query().Get("vm"))
	if err != nil {
		return nil, err
	}
	all.Items = slices.DeleteFunc(all.Items, func(op api.VMOperation) bool { return !c.seesVM(op.VM) })
	return all, nil
}

func (a vmAPI) operation(c *call, _ *nothing) (*api.VMOperation, error) {
	op, err := a.vms.Operation(c.ctx, c.path("operation"))
	if c.role() == vmOperator && (api.NotFound.In(err) || err == nil && !c.seesVM(op.VM)) {
		return nil, api.NotFound.Errorf("cannot find operation %.80q among those on your VMs", c.path("operation"))
	}
	return op, err
}
