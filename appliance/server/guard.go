package server

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/rest"
	"roost/appliance/store"
)

// routeHandler wraps a route with authentication, authorization, limits and auditing.
func (s *Server) routeHandler(r route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		c := s.authenticate(request)
		if err := s.checkController(c, r); err != nil {
			rest.Fail(w, err)
			return
		}
		invoke := s.invoke
		if r.Stream != nil {
			invoke = s.invokeStream
			defer s.streams.remove(c)
		}
		r.Serve(w, request, c, rest.Guard{
			Authorize: func() error { return s.admit(c, r, w) },
			Invoke:    func(handler func(any) error) error { return invoke(c, r, w, handler) },
			Refuse:    func(err error) { s.refuse(c, r, w, err) },

			Compressible: func() bool { return c.dryRun || r.readsNoSecrets() },
		})
	})
}

// admit authorizes a call, and records its denial.
func (s *Server) admit(c *call, r route, w http.ResponseWriter) (err error) {
	if r.Stream != nil {
		err = s.authorizeStream(c, w, r)
	} else {
		err = s.authorize(c, r)
	}
	if err != nil {
		s.recordDenial(c, err)
		s.recordRemoved(c, err)
	}
	return err
}

// invoke passes the body of a request to a typed handler.
func (s *Server) invoke(c *call, r route, w http.ResponseWriter, handler func(in any) error) error {
	in, err := r.readInput(w, c.request)
	if err != nil {
		return err
	}
	defer s.markStale(c, w)
	c.dryRun = r.previews.holds(c, in)
	if err := s.requireRecentSignIn(c, r, in); err != nil {
		return err
	}
	if err := handler(in); err != nil {
		return err
	}
	return s.auditRead(c, r)
}

// readInput returns the decoded body of a request.
func (r route) readInput(w http.ResponseWriter, request *http.Request) (any, error) {
	unknownParameters := r.WarnUnknownParameters(w, request)
	body, err := r.ReadBody(w, request)
	if err != nil {
		return nil, err
	}
	// Without this check, a bare POST to shutdown?dryRun=true would power the host off.
	if unknownParameters && r.BodyOptional && len(bytes.TrimSpace(body)) == 0 {
		return nil, api.Invalid.Errorf(
			"cannot read request: it has an unknown query parameter and no body; send options as a JSON body")
	}
	in, err := r.Decode(body)
	if err != nil {
		return nil, err
	}
	if config, ok := in.(interface{ SetPartial(string) }); ok && request.Header.Get(api.SettingsHeader) != "all" {
		config.SetPartial(string(body))
	}
	return in, nil
}

// invokeStream runs the handler of a stream.
func (s *Server) invokeStream(c *call, r route, w http.ResponseWriter, handler func(in any) error) error {
	r.WarnUnknownParameters(w, c.request)
	s.markStale(c, w)
	c.dryRun = r.previews.holds(c, nil)
	if err := s.requireRecentSignIn(c, r, nil); err != nil {
		return err
	}
	if err := s.auditRead(c, r); err != nil {
		return err
	}
	err := handler(nil)
	if err == nil || r.auditsErrors {
		return err
	}
	rest.Fail(w, err)
	return nil
}

// interrupted returns the error for a request that a restart of this controller interrupted. A read can be retried on
// another controller.
func interrupted(method string) error {
	if method == http.MethodGet {
		return api.Misdirected.Errorf("cannot serve request: this controller is restarting")
	}
	return &api.Problem{
		Kind: api.Busy, Detail: "cannot confirm the change: the controller is restarting",
		Hint: "check whether it took effect, and retry if not",
	}
}

// refuse responds with the error. It audits refused changes and reads of secrets, and all denials of operators with
// limited rights. It audits only operators, because unauthenticated callers could otherwise fill the audit log.
func (s *Server) refuse(c *call, r route, w http.ResponseWriter, err error) {
	var p *api.Problem
	if !errors.As(err, &p) {
		if c.ctx.Err() != nil { // a shutdown; a client that disconnected reads nothing
			rest.Fail(w, interrupted(r.Method))
			return
		}
		s.config.Log.Error(
			"cannot serve request", "method", r.Method, "path", c.request.URL.Path, "caller", c.by.Name, "error", err,
		)
		p = &api.Problem{}
	}
	auditsDenial := r.readsSecrets() || c.rights.IsLimited() && !r.isProbed
	isAudited := r.Method != http.MethodGet && !c.dryRun || auditsDenial && p.Kind == api.Denied
	if isAudited && (c.caller.Kind == "operator" || c.caller.Kind == "root") {
		result := string(p.Kind)
		if result == "" {
			result = "fault"
		}
		detail, record := s.refusals.detail(c.by.Name, p.Detail, s.config.Now())
		if !record {
			rest.Fail(w, err)
			return
		}
		_, auditErr := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
			tx.AuditResult(c.by, cmp.Or(r.action, r.ID), c.subject(), result, detail)
			return nil
		})
		if auditErr != nil {
			s.config.Log.Error("cannot audit a refusal", "action", r.action, "caller", c.by.Name,
				"source", c.by.Source, "detail", detail, "error", auditErr)
		}
	}
	rest.Fail(w, err)
}
