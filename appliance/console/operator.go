package console

import (
	"net/http"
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

func operatorActions() []action {
	const one, back = "/v1/site/operators/{fingerprint}", "/access"
	return []action{
		{
			path: "/operators/{fingerprint}/role", title: "Change the role of {operator}", back: back,
			verb: "roost operator add {operator} --role operator", call: one, method: http.MethodPut, role: "admin",
			form: "role",
			body: func(p *page) any {
				o, _ := p.Operator() // the effect reports the error
				return api.Operator{Schema: 1, Fingerprint: o.Fingerprint, Name: o.Name, Role: p.Entered("role")}
			},
			effect: func(p *page) (*effect, error) {
				o, err := p.Operator()
				return &effect{
					Effects: []string{"the API checks the new role from the next request on"},
					Stays:   append([]string{"their key"}, credentialsOf(o, p.now)...),
					Undo:    "An admin can change it back to " + o.Role + ".",
				}, err
			},
		},
		{
			path: "/operators/{fingerprint}/remove", title: "Remove the operator {operator}", back: back,
			verb: "roost operator remove {operator}", call: one, method: http.MethodDelete, role: "admin",
			effect: func(p *page) (*effect, error) {
				o, err := p.Operator()
				e := &effect{
					Effects: []string{"their key loses access, and their connections and browser sessions end"},
					Stays:   credentialsOf(o, p.now), Undo: "Add them again with roost operator add.",
				}
				if o.Fingerprint == p.session.Key {
					e.Warnings = []string{"this is your own key"}
				}
				return e, err
			},
		},
	}
}

// credentialsOf describes the component credentials that outlast an operator's access.
func credentialsOf(o api.Operator, now time.Time) (out []string) {
	for _, c := range o.Credentials {
		switch text := "their credentials for " + displayName(c.Component); {
		case c.Expires.IsZero():
			out = append(out, text+", which do not expire")
		case c.Expires.After(now):
			out = append(out, text+", until "+c.Expires.Local().Format("2 Jan 2006 15:04"))
		}
	}
	return out
}
