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
		on(http.MethodGet, "/v1/sessions", reader, "listSessionsOfBrowsers", s.sessions),
		on(http.MethodPost, "/v1/sessions/{session}/end", reader, "endSession", s.endSession).
			audited("end session"),
	}
}

// sessionOwner returns the key of the operator whose sessions the caller may list and end. It is empty for an admin,
// who may manage all sessions.
func sessionOwner(c *call) images.Digest {
	if c.role == admin {
		return ""
	}
	return c.caller.Fingerprint
}

func (s *Server) sessions(c *call, _ *nothing) (*api.List[*api.Session], error) {
	return s.config.Trust.Sessions(c.ctx, sessionOwner(c))
}

// endSession refuses to end a session with a higher role than the caller's. Otherwise a reader session, such as that
// of a wall display, could sign its owner out elsewhere.
func (s *Server) endSession(c *call, _ *nothing) (*api.Session, error) {
	sessions, err := s.sessions(c, nil)
	if err != nil {
		return nil, err
	}
	for _, other := range sessions.Items {
		if other.ID == c.path("session") && rank(access(other.Role)) > rank(c.role) {
			return nil, api.Denied.Errorf("cannot end session %q: its role is %s, and yours is %s",
				other.ID, other.Role, c.role)
		}
	}
	return s.config.Trust.RevokeSession(c.ctx, c.by, sessionOwner(c), c.path("session"))
}

// dangerous reports whether a call is irreversible or changes access. The console asks for a typed name before most of
// these.
func dangerous(r route, in any) bool {
	switch r.method + " " + r.path {
	case "POST /v1/hosts/{host}/approve", "DELETE /v1/hosts/{host}", "POST /v1/site/restore",
		"POST /v1/ceph/rebuild", "POST /v1/openstack/restore", "POST /v1/hosts/{host}/fence",
		"PUT /v1/site/operators/{fingerprint}", "DELETE /v1/site/operators/{fingerprint}",
		"POST /v1/site/operators/{fingerprint}/rotate", "POST /v1/site/retire-shared-credentials",
		"POST /v1/site/secrets/rotate", "POST /v1/site/secrets/dismiss",
		"POST /v1/hosts/{host}/encryption", "POST /v1/hosts/{host}/recover", "POST /v1/hosts/{host}/recovery-keys",
		"POST /v1/hosts/{host}/reset", "POST /v1/release-keys", "POST /v1/release-keys/{signer}/revoke",
		"PUT /v1/hosts/{host}/bmc", "DELETE /v1/hosts/{host}/bmc", "POST /v1/hosts/{host}/reinstall",
		"PUT /v1/site/certificate", "DELETE /v1/site/certificate",
		"PUT /v1/site/membership", "DELETE /v1/site/membership", "POST /v1/site/membership/order",
		"POST /v1/backups/setup", "POST /v1/backups/kit", "POST /v1/backups/forget-damaged",
		"GET /v1/site/backup", "PUT /v1/receivers/{receiver}", "DELETE /v1/receivers/{receiver}",
		"DELETE /v1/vms/{vm}", "DELETE /v1/vms/{vm}/disks/{disk}", "DELETE /v1/vms/{vm}/snapshots/{snapshot}",
		"POST /v1/vms/{vm}/snapshots/{snapshot}/revert", "GET /v1/vms/{vm}/screen",
		// A configuration contains the SSH keys of the hosts and the disks to wipe.
		"PUT /v1/site/config", "POST /v1/site/config/revisions/{revision}/restore", "PUT /v1/hosts/{host}/config",
		"POST /v1/hosts/{host}/config/follow", "POST /v1/hosts/{host}/config/revisions/{revision}/restore":
		return true
	}
	switch a := in.(type) { // a forced lock or shutdown, a power cut, or the removal of a host
	case *api.AdminRequest:
		return a.Force && !a.DryRun
	case api.AdminRequest:
		return a.Force && !a.DryRun
	case *api.PowerRequest:
		return a.Action != api.PowerOn && !a.DryRun
	case api.PowerRequest:
		return a.Action != api.PowerOn && !a.DryRun
	case *api.UndoRequest:
		return a.AcceptLoss && !a.DryRun
	case api.UndoRequest:
		return a.AcceptLoss && !a.DryRun
	case *api.CephUpgradeRequest:
		return !a.DryRun
	case api.CephUpgradeRequest:
		return !a.DryRun
	case *api.DataRestoreRequest:
		return a.Replace
	case api.DataRestoreRequest:
		return a.Replace
	case *api.ForgetRequest:
		return !a.DryRun
	case api.ForgetRequest:
		return !a.DryRun
	}
	return false
}

// Permits implements [console.API].
func (a consoleAPI) Permits(session *api.Session, method, path string, in any) error {
	for _, r := range a.s.routes {
		if r.method == method && matchesPattern(r.path, path) {
			return a.s.requireRecentSignIn(&call{session: session}, r, in)
		}
	}
	return nil // the call itself reports an unknown route
}

// matchesPattern reports whether path matches the pattern of a route.
func matchesPattern(pattern, path string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, "{")
	})
}

// requireRecentSignIn refuses dangerous calls from an old session, such as that of a phone that stays signed in for
// months and may be lost. It does not apply to callers with a certificate.
func (s *Server) requireRecentSignIn(c *call, r route, in any) error {
	if c.session == nil || c.session.Fresh(s.config.Now()) || !dangerous(r, in) {
		return nil
	}
	return &api.Problem{
		Kind:   api.Denied,
		Detail: "cannot do this in a browser that signed in more than 12 hours ago",
		Hint: "run roost console --qr, open the new link in this browser, and try again; " +
			"an enrolled device stays enrolled",
	}
}
