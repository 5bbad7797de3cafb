package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/spelling"
)

const bodyLimit = 64 << 10 // default limit of a request body, in bytes

// Content types of streamed bodies.
const (
	mediaJSONLines   = "application/x-ndjson"
	mediaEventStream = "text/event-stream"
	mediaZip         = "application/zip"
	mediaTSV         = "text/tab-separated-values"
	mediaMetrics     = "text/plain; version=0.0.4"
	webSocket        = "websocket" // no content type: the connection changes its protocol
)

// route is one entry of the route table.
type route struct {
	method, path string
	id           string // OpenAPI operation ID and key in operations.yaml; it never changes once released

	access access // empty: admin
	policy

	stale  bool // it is also served without quorum
	active bool // only the active controller serves it, although it changes nothing

	query        []string     // names of its query parameters
	header       string       // name of a request header that it reads
	in, out      reflect.Type // types of the JSON bodies; nil: none
	limit        int64        // size limit of the request body in bytes; 0: bodyLimit
	bodyOptional bool         // an empty request body means {}
	lenient      bool         // unknown fields in the body are ignored, because newer hosts may send more
	pending      string       // meaning of a 202 response; empty: there is none
	kind         string       // kind of the records that it returns, if they can be watched

	handle   func(c *call, in any) (any, error)
	stream   func(c *call, w http.ResponseWriter) error // replaces handle
	consumes string                                     // content type that stream reads, unless it reads in
	produces string                                     // content type that stream writes, unless it writes one out
}

// table returns all routes. Each resource defines its routes in its own file.
func (s *Server) table() []route {
	describe := route{
		method: http.MethodGet, path: "/v1/openapi.json", access: anyone, id: "describeThisAPI",
		handle: s.openAPI,
	}
	routes := slices.Concat(
		s.siteRoutes(), s.controllerRoutes(), s.backupRoutes(), s.groupRoutes(),
		s.siteConfigRoutes(), s.operatorRoutes(), s.certificateRoutes(), s.sessionRoutes(), s.secretRoutes(),
		s.enrollmentRoutes(), s.hostRoutes(), s.encryptionRoutes(), s.fenceRoutes(), s.bmcRoutes(), s.journalRoutes(),
		s.alarmRoutes(), s.receiverRoutes(), s.metricRoutes(), s.componentRoutes(), s.releaseRoutes(), s.updateRoutes(),
		s.recordRoutes(), s.usageRoutes(), s.dumpRoutes(), s.fleetRoutes(), s.volumeRoutes(), s.verificationRoutes(),
		s.registryRoutes(), s.vmImageRoutes(), s.vmRoutes(), s.vmImportRoutes(), s.dataBackupRoutes(),
		s.transferRoutes(), s.quorumRecoveryRoutes(),
		[]route{s.workloadRoute(), s.firewallRoute(), s.pollRoute(), describe},
	)
	for i, r := range routes {
		routes[i] = r.withDefaults()
	}
	return routes
}

// nothing is the type of an absent body.
type nothing struct{}

// on returns a route with a typed handler.
func on[In, Out any](method, path string, need access, id string, f func(c *call, in *In) (Out, error)) route {
	r := route{method: method, path: path, access: need, id: id}
	if in := reflect.TypeFor[In](); in != reflect.TypeFor[nothing]() {
		r.in = in
	}
	if out := reflect.TypeFor[Out](); out != reflect.TypeFor[nothing]() {
		r.out = out
	}
	r.handle = func(c *call, in any) (any, error) {
		body, _ := in.(*In) // nil if the route has no body
		return f(c, body)
	}
	return r
}

// onStream returns a route whose handler reads the request and writes the response itself.
func onStream(method, path string, need access, id string, f func(*call, http.ResponseWriter) error) route {
	return route{method: method, path: path, access: need, id: id, stream: f}
}

// The next five functions adapt methods of managers to handlers; name is the path parameter that identifies the
// object.

func list[Out any](method func(context.Context) (Out, error)) func(*call, *nothing) (Out, error) {
	return func(c *call, _ *nothing) (Out, error) { return method(c.ctx) }
}

func show[ID ~string, Out any](
	name string, method func(context.Context, ID) (Out, error),
) func(*call, *nothing) (Out, error) {
	return func(c *call, _ *nothing) (Out, error) { return method(c.ctx, ID(c.path(name))) }
}

func submit[In, Out any](method func(context.Context, store.Actor, *In) (Out, error)) func(*call, *In) (Out, error) {
	return func(c *call, in *In) (Out, error) { return method(c.ctx, c.by, in) }
}

func act[ID ~string, Out any](
	name string, method func(context.Context, store.Actor, ID) (Out, error),
) func(*call, *nothing) (Out, error) {
	return func(c *call, _ *nothing) (Out, error) { return method(c.ctx, c.by, ID(c.path(name))) }
}

func change[ID ~string, In, Out any](
	name string, method func(context.Context, store.Actor, ID, *In) (Out, error),
) func(*call, *In) (Out, error) {
	return func(c *call, in *In) (Out, error) { return method(c.ctx, c.by, ID(c.path(name)), in) }
}

func (r route) reads(query ...string) route {
	r.query = query
	return r
}

// consuming sets the content type that a stream reads.
func (r route) consuming(media string) route {
	r.consumes = media
	return r
}

// producing sets the content type that a stream writes.
func (r route) producing(media string) route {
	r.produces = media
	return r
}

// optionalBody accepts a request without a body. It is not derived from the body's type, because an empty PUT must not
// erase a configuration.
func (r route) optionalBody() route {
	r.bodyOptional = true
	return r
}

func (r route) maxBody(bytes int64) route {
	r.limit = bytes
	return r
}

// leniently ignores unknown fields; it is for bodies that hosts send.
func (r route) leniently() route {
	r.lenient = true
	return r
}

// orPending responds with 202 when the handler returns nil; meaning documents that response.
func (r route) orPending(meaning string) route {
	r.pending = meaning
	return r
}

// activeOnly is for routes that read the in-memory state of managers.
func (r route) activeOnly() route {
	r.active = true
	return r
}

// watched lets /v1/watch show changes of records of the given kind.
func (r route) watched(kind string) route {
	r.kind = kind
	return r
}

// decode reads one JSON value. Unless the route is lenient, an unknown field is an error, so that a misspelled option
// is not taken as absent.
func (r route) decode(body []byte, into any) error {
	if len(bytes.TrimSpace(body)) == 0 {
		if r.bodyOptional {
			return nil
		}
		return api.Invalid.Errorf("cannot read request: it needs a JSON body; /v1/openapi.json describes it")
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	if !r.lenient {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return api.Invalid.Errorf("cannot read request: %s", describeJSONError(err))
	}
	if carrier, ok := into.(interface{ CheckKnown() error }); ok && !r.lenient { // it accepts unknown fields
		if err := carrier.CheckKnown(); err != nil {
			return api.Invalid.Errorf("cannot read request: %v", err)
		}
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return api.Invalid.Errorf("cannot read request: there is more than one JSON value")
	}
	return nil
}

// maxWarnings limits the Warning headers of a response.
const maxWarnings = 5

// warnUnknownParameters adds a Warning header for each query parameter that the route does not read, as the Kubernetes
// API server does for unknown fields. Refusing them would break clients of newer releases, which add options as query
// parameters because older controllers ignore those. It reports whether there are any.
func (r route) warnUnknownParameters(w http.ResponseWriter, request *http.Request) bool {
	if request.URL.RawQuery == "" {
		return false
	}
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(request.URL.Query())), func(name string) bool {
		return slices.Contains(r.query, name)
	})
	for _, name := range unknown[:min(len(unknown), maxWarnings)] {
		text := fmt.Sprintf("unknown query parameter '%.64s' is ignored", url.QueryEscape(name))
		if nearest := spelling.Nearest(name, r.query); nearest != "" {
			text += "; did you mean '" + nearest + "'?"
		}
		w.Header().Add("Warning", `299 - "`+text+`"`)
	}
	return len(unknown) > 0
}

// routeHandler wraps a route with authentication, authorization, limits, encoding and auditing.
func (s *Server) routeHandler(r route) http.Handler {
	limit := r.limit
	if limit == 0 {
		limit = bodyLimit
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		c := s.authenticate(request)
		if err := s.checkController(c, r); err != nil {
			fail(w, err)
			return
		}
		var err error
		if r.stream != nil {
			defer s.streams.remove(c)
			err = s.authorizeStream(c, w, r)
		} else {
			err = s.authorize(c, r)
		}
		if err != nil {
			s.recordDenial(c, err)
			s.recordRemoved(c, err)
			s.refuse(c, r, w, err)
			return
		}
		unknownParameters := r.warnUnknownParameters(w, request)
		if r.stream != nil {
			s.serveStream(c, r, w)
			return
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, request.Body, limit))
		if err != nil {
			s.refuse(c, r, w,
				api.Invalid.Errorf("cannot read request: its body is truncated or larger than %d bytes", limit))
			return
		}
		// Without this check, a bare POST to shutdown?dryRun=true would power the host off.
		if unknownParameters && r.bodyOptional && len(bytes.TrimSpace(body)) == 0 {
			s.refuse(c, r, w, api.Invalid.Errorf(
				"cannot read request: it has an unknown query parameter and no body; send options as a JSON body"))
			return
		}
		out, err := s.invoke(c, r, body)
		s.markStale(c, w)
		if err != nil {
			s.refuse(c, r, w, err)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case out == nothing{}:
			w.WriteHeader(http.StatusNoContent)
		case r.pending != "" && reflect.ValueOf(out).IsNil():
			w.WriteHeader(http.StatusAccepted)
		default:
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(out) // the client is gone if this fails
		}
	})
}

func (s *Server) invoke(c *call, r route, body []byte) (any, error) {
	var in any
	if r.in != nil {
		in = reflect.New(r.in).Interface()
		if err := r.decode(body, in); err != nil {
			return nil, err
		}
	}
	if config, ok := in.(interface{ SetPartial(string) }); ok && c.request.Header.Get(api.SettingsHeader) != "all" {
		config.SetPartial(string(body))
	}
	c.dryRun = r.previews.holds(c, in)
	if err := s.requireRecentSignIn(c, r, in); err != nil {
		return nil, err
	}
	out, err := r.handle(c, in)
	if err != nil {
		return nil, err
	}
	return out, s.auditRead(c, r)
}

func (s *Server) serveStream(c *call, r route, w http.ResponseWriter) {
	s.markStale(c, w)
	c.dryRun = r.previews.holds(c, nil)
	err := s.requireRecentSignIn(c, r, nil)
	if err == nil {
		err = s.auditRead(c, r)
	}
	if err != nil {
		s.refuse(c, r, w, err)
		return
	}
	if err := r.stream(c, w); err != nil {
		fail(w, err)
	}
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

// refuse responds with the error. It audits refused changes and reads of secrets, but only those of operators, because
// unauthenticated callers could otherwise fill the audit log.
func (s *Server) refuse(c *call, r route, w http.ResponseWriter, err error) {
	var p *api.Problem
	if !errors.As(err, &p) {
		if c.ctx.Err() != nil { // a shutdown; a client that disconnected reads nothing
			fail(w, interrupted(r.method))
			return
		}
		s.config.Log.Error(
			"cannot serve request", "method", r.method, "path", c.request.URL.Path, "caller", c.by.Name, "error", err,
		)
		p = &api.Problem{}
	}
	isAudited := r.method != http.MethodGet && !c.dryRun || r.readsSecrets() && p.Kind == api.Denied
	if isAudited && (c.caller.Kind == "operator" || c.caller.Kind == "root") {
		result := string(p.Kind)
		if result == "" {
			result = "fault"
		}
		detail, record := s.refusals.detail(c.by.Name, p.Detail, s.config.Now())
		if !record {
			fail(w, err)
			return
		}
		_, auditErr := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
			tx.AuditResult(c.by, r.action, c.subject(), result, detail)
			return nil
		})
		if auditErr != nil {
			s.config.Log.Error("cannot audit a refusal", "action", r.action, "caller", c.by.Name,
				"source", c.by.Source, "detail", detail, "error", auditErr)
		}
	}
	fail(w, err)
}
