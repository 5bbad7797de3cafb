package console

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// vmChoice is a VM in the form of an operator's role.
type vmChoice struct {
	api.GrantedVM
	Granted bool
	Missing bool // it is granted, but the site does not list it
}

// VMChoices returns the VMs that the page's operator has, and those that they can be granted.
func (p *page) VMChoices() (out []vmChoice, err error) {
	o, err := p.Operator()
	if err != nil {
		return nil, err
	}
	vms, unavailable := p.VMs() // a role must also be changeable without OpenStack
	for _, granted := range o.VMs {
		exists := slices.ContainsFunc(vms, func(vm vmView) bool { return vm.ID == granted.ID })
		out = append(out, vmChoice{GrantedVM: granted, Granted: true, Missing: unavailable == nil && !exists})
	}
	for _, vm := range vms {
		if vm.State != api.VMCreating && !o.Rights().HasVM(vm.ID) {
			out = append(out, vmChoice{GrantedVM: api.GrantedVM{ID: vm.ID, Name: vm.Name}})
		}
	}
	return out, nil
}

// EndDateField returns an end date as the value of its form field.
func (p *page) EndDateField(until time.Time) string {
	if until.IsZero() {
		return ""
	}
	return until.Local().Format("2006-01-02T15:04")
}

// enteredOperator returns the request for the submitted form of an operator's role.
func (p *page) enteredOperator() (api.Operator, error) {
	o, err := p.Operator()
	if err != nil {
		return o, err
	}
	want := api.Operator{Schema: 1, Fingerprint: o.Fingerprint, Name: o.Name, Role: p.Entered("role"), Until: o.Until}
	if want.Role == api.RoleVMOperator {
		want.VMs, err = p.enteredVMs()
		if err != nil {
			return want, err
		}
	}
	switch text := p.Entered("until"); {
	case text == p.EndDateField(o.Until) || !p.request.PostForm.Has("until"):
	case text == "":
		want.Until = time.Time{}
		want.Permanent = true
	default:
		want.Until, err = api.ParseUntil(text, p.now.Local())
	}
	return want, err
}

func (p *page) enteredVMs() (vms []api.GrantedVM, err error) {
	choices, err := p.VMChoices()
	for _, choice := range choices {
		if slices.Contains(p.request.PostForm["vm"], choice.ID) {
			vms = append(vms, choice.GrantedVM)
		}
	}
	return vms, err
}

// checkRoleChanges keeps an unchanged form from reaching the API, which would audit it as a change.
func checkRoleChanges(p *page) error {
	want, err := p.enteredOperator()
	if err != nil {
		return err
	}
	o, err := p.Operator()
	switch {
	case err != nil:
		return err
	case want.Role != api.RoleVMOperator && o.Role != api.RoleVMOperator && p.request.PostForm.Has("vm"):
		return api.Invalid.Errorf("cannot limit the role %s to single VMs: select the role vm-operator", want.Role)
	case o.Rights().Encode() == want.Rights().Encode():
		return api.Invalid.Errorf("nothing changes: %s already has the role %s", o.Name, o.Role)
	}
	return nil
}
