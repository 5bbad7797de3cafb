package console

import (
	"net/http"
	"strings"
	"time"

	"roost/appliance/api"
)

// Operators returns the site's operators.
func (p *page) Operators() ([]api.Operator, error) {
	operators, err := get[api.List[api.Operator]](p, "/v1/site/operators")
	return operators.Items, err
}

// Operator returns the operator whose key the URL names, and makes their name available to titles.
func (p *page) Operator() (api.Operator, error) {
	operators, err := p.Operators()
	if err != nil {
		return api.Operator{}, err
	}
	for _, o := range operators {
		if string(o.Fingerprint) == p.request.PathValue("fingerprint") {
			p.request.SetPathValue("operator", o.Name)
			return o, nil
		}
	}
	return api.Operator{}, api.NotFound.Errorf("cannot find this operator; the Access page lists all")
}

// FromFleet reports whether the fleet has added an operator. Only the fleet can change their role or remove them.
func (p *page) FromFleet(o api.Operator) bool {
	return strings.HasPrefix(o.Name, api.FleetOperatorPrefix)
}

// managedByFleet is the effect of a change that the site refuses for an operator of the fleet.
func (p *page) managedByFleet(o api.Operator, command string) *effect {
	p.route.verb = "" // the site refuses the equivalent command, too
	return &effect{Blockers: []string{"the fleet manages the operator " + o.Name + "; use " + command}}
}

// HasAccounts reports whether operators have personal accounts in Ceph or OpenStack.
func (p *page) HasAccounts() bool {
	at := p.status().Placement
	return at != nil && at.Accounts != nil && len(at.Accounts.Users) > 0
}

const accountEnds = "their personal credentials for Ceph and OpenStack end"

func operatorActions() []action {
	const one, back = "/v1/site/operators/{fingerprint}", "/access"
	return []action{
		{
			path: "/operators/{fingerprint}/role", title: "Change the role of {operator}", back: back,
			verb: "roost operator add {operator} --role operator", call: one, method: http.MethodPut, role: "admin",
			form: "role", check: checkRoleChanges,
			body: func(p *page) any {
				want, _ := p.enteredOperator() // the check reports the error
				return want
			},
			effect: func(p *page) (*effect, error) {
				o, err := p.Operator()
				if p.FromFleet(o) {
					return p.managedByFleet(o, "roost fleet person add"), nil
				}
				e := &effect{
					Effects: []string{
						"the API checks the new role from the next request on", "with another role, " + accountEnds,
					},
					Stays: append([]string{"their key"}, credentialsOf(o, p.now)...),
					Undo:  "An admin can change it back to " + o.Role + ".",
				}
				if o.RetiresShared {
					e.Warnings = []string{"with a lower role or an end date, " + retirementWarning}
				}
				return e, err
			},
		},
		{
			path: "/operators/{fingerprint}/remove", title: "Remove the operator {operator}", back: back,
			verb: "roost operator remove {operator}", call: one, method: http.MethodDelete, role: "admin",
			effect: func(p *page) (*effect, error) {
				o, err := p.Operator()
				if p.FromFleet(o) {
					return p.managedByFleet(o, "roost fleet person remove"), nil
				}
				e := &effect{
					Effects: []string{"their key loses access, and their connections and browser sessions end",
						accountEnds},
					Warnings: retirementOf(o),
					Stays:    credentialsOf(o, p.now), Undo: "Add them again with roost operator add.",
				}
				if o.Fingerprint == p.session.Key {
					e.Warnings = append(e.Warnings, "this is your own key")
				}
				return e, err
			},
		},
		{
			path: "/operators/{fingerprint}/rotate", title: "Rotate the credentials of {operator}", back: back,
			verb: "roost operator rotate {operator}", call: one + "/rotate", role: "admin",
			effect: func(p *page) (*effect, error) {
				o, err := p.Operator()
				return &effect{
					Effects: []string{accountEnds}, Stays: append([]string{"their key"}, credentialsOf(o, p.now)...),
					Warnings: retirementOf(o),
					Undo:     "They get new ones with roost ceph access and roost openstack credentials.",
				}, err
			},
		},
	}
}

const retirementWarning = api.RetirementEffect + "; that cannot be undone"

// retirementOf returns the warning for a change that ends an operator's access, if it retires shared credentials.
func retirementOf(o api.Operator) []string {
	if !o.RetiresShared {
		return nil
	}
	return []string{retirementWarning}
}

// credentialsOf describes the component credentials that outlast an operator's access.
func credentialsOf(o api.Operator, now time.Time) (out []string) {
	for _, c := range o.Credentials {
		switch text := "their credentials for " + displayName(c.Component); {
		case c.Expires.IsZero() && !o.RetiresShared:
			out = append(out, text+", which do not expire")
		case c.Expires.After(now):
			out = append(out, text+", until "+c.Expires.Local().Format("2 Jan 2006 15:04"))
		}
	}
	return out
}
