package server

import (
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

func (s *Server) sessionRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/sessions", reader, "list sessions of browsers", s.sessions),
		on(http.MethodPost, "/v1/sessions/{session}/end", reader, "end session", s.endSession),
	}
}

// whose returns the key of the operator whose sessions the caller may see and end; empty for an admin: everybody's.
func whose(c *call) images.Digest {
	if c.role == admin {
		return ""
	}
	return c.caller.Fingerprint
}

func (s *Server) sessions(c *call, _ *nothing) (*api.List[*api.Session], error) {
	return s.config.Trust.Sessions(c.ctx, whose(c))
}

// endSession ends no session that may do more than the caller: with a link of the role reader, such as that of a
// screen on the wall, nobody signs its owner out elsewhere.
func (s *Server) endSession(c *call, _ *nothing) (*api.Session, error) {
	known, err := s.sessions(c, nil)
	if err != nil {
		return nil, err
	}
	for _, other := range known.Items {
		if other.ID == c.path("session") && rank(access(other.Role)) > rank(c.role) {
			return nil, api.Denied.Errorf("cannot end session %q: its role is %s, and yours is %s",
				other.ID, other.Role, c.role)
		}
	}
	return s.config.Trust.RevokeSession(c.ctx, c.by, whose(c), c.path("session"))
}

// dangerous reports whether a call does what cannot be undone, or says who may do so. The console asks for a typed name
// before most of them.
func dangerous(r route, in any) bool {
	switch r.method + " " + r.path {
	case "POST /v1/hosts/{host}/approve", "DELETE /v1/hosts/{host}", "POST /v1/site/restore",
		"PUT /v1/site/operators/{fingerprint}", "DELETE /v1/site/operators/{fingerprint}",
		"PUT /v1/site/certificate", "DELETE /v1/site/certificate",
		// a configuration has the SSH keys of the hosts, and the disks to wipe
		"PUT /v1/site/config", "POST /v1/site/config/revisions/{revision}/restore", "PUT /v1/hosts/{host}/config":
		return true
	}
	switch a := in.(type) { // of what locks a host, or switches it off
	case *api.Administration:
		return a.Force && !a.DryRun
	case api.Administration:
		return a.Force && !a.DryRun
	}
	return false
}

// Permits implements [console.API].
func (a consoleAPI) Permits(who *api.Session, method, path string, in any) error {
	for _, r := range a.s.routes {
		if r.method == method && fits(r.path, path) {
			return a.s.fresh(&call{session: who}, r, in)
		}
	}
	return nil // what does not exist says so when it is called
}

// fits reports whether a route's path stands for this one.
func fits(pattern, path string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, "{")
	})
}

// fresh refuses what is dangerous to a browser that signed in long ago, such as a phone that is enrolled for months:
// whoever finds it could do it. Callers with a certificate are not concerned.
func (s *Server) fresh(c *call, r route, in any) error {
	if c.session == nil || c.session.Fresh(s.config.Now()) || !dangerous(r, in) {
		return nil
	}
	return &api.Problem{
		Kind:   api.Denied,
		Detail: "cannot do this in a browser that signed in more than 12 hours ago",
		Hint:   "run roost console --qr, open the new link in this browser, and try again; an enrolled device stays enrolled",
	}
}
