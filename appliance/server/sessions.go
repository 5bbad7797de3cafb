package server

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

func (s *Server) sessionRoutes() []route {
	return []route{
		on(http.MethodGet, "/v1/sessions", reader, "listSessionsOfBrowsers", s.sessions).filteredForVMOperators(),
		on(http.MethodPost, "/v1/sessions/{session}/end", reader, "endSession", s.endSession).
			audited("end session").anySession().filteredForVMOperators(),
	}
}

// sessionOwner returns the key of the operator whose sessions the caller may list and end. It is empty for an admin,
// who may manage all sessions.
func sessionOwner(c *call) images.Digest {
	if c.role() == admin {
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
		if other.ID == c.path("session") && rank(access(other.Role)) > rank(c.role()) {
			return nil, api.Denied.Errorf("cannot end session %q: its role is %s, and yours is %s",
				other.ID, other.Role, c.role())
		}
	}
	return s.config.Trust.RevokeSession(c.ctx, c.by, sessionOwner(c), c.path("session"))
}

// Permits returns an error if a session is too old for a call. It implements that method of [console.API].
func (s *Server) Permits(session *api.Session, method, path string, in any) error {
	request, err := http.NewRequest(method, path, nil)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.routes, func(r route) bool {
		return r.Method == request.Method && matchesPattern(r.Path, request.URL.EscapedPath())
	})
	if i < 0 {
		return nil // the call itself reports an unknown route
	}
	r := s.routes[i]
	body, err := r.bodyOf(in)
	if err != nil {
		return err
	}
	return s.requireRecentSignIn(&call{session: session, request: request}, r, body)
}

// bodyOf returns a value as the route's handler would receive it.
func (r route) bodyOf(in any) (any, error) {
	if r.In == nil {
		return nil, nil
	}
	text, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	body := reflect.New(r.In).Interface()
	return body, json.Unmarshal(text, body)
}

// matchesPattern reports whether path matches the pattern of a route.
func matchesPattern(pattern, path string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, "{")
	})
}

// requireRecentSignIn refuses all but routine calls from an old session, such as that of a phone that stays signed in
// for months and may be lost. It does not apply to callers with a certificate.
func (s *Server) requireRecentSignIn(c *call, r route, in any) error {
	if c.session == nil || c.session.Fresh(s.config.Now()) || !r.needsRecentSignIn(c, in) {
		return nil
	}
	return &api.Problem{
		Kind:   api.Denied,
		Detail: "cannot do this in a browser that signed in more than 12 hours ago",
		Hint: "run roost console --qr, open the new link in this browser, and try again; " +
			"an enrolled device stays enrolled",
	}
}
