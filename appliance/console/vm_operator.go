package console

import (
	"net/http"

	"roost/appliance/api"
)

// IsVMOperator reports whether the signed-in user may use only single VMs. Their pages have no navigation, search or
// status of the site.
func (p *page) IsVMOperator() bool { return p.session != nil && p.session.Role == api.RoleVMOperator }

// MayUseVM reports whether the user may use the screen, the serial log and the power of the VMs that they see.
func (p *page) MayUseVM() bool { return p.May("operator") || p.IsVMOperator() }

// admits reports whether the user may use the current page or action, which needs a role.
func (p *page) admits(role string) bool {
	return p.May(role) || p.IsVMOperator() && p.route.vmOperators
}

// divertVMOperator responds to an operator of single VMs who requests a page of the site, and reports whether it has.
// The API would refuse each of its panels.
func (c *Console) divertVMOperator(w http.ResponseWriter, r *http.Request, p *page) bool {
	switch {
	case !p.IsVMOperator() || p.route.vmOperators:
		return false
	case r.URL.Path == "/":
		http.Redirect(w, r, vmsPage, http.StatusSeeOther)
	default:
		c.fail(w, r, p.session, api.Denied.Errorf("cannot show this page: your access is limited to single VMs"))
	}
	return true
}

// orVMOperator returns the action for the operators of its VM, too.
func (a action) orVMOperator() action {
	a.vmOperators = true
	return a
}
