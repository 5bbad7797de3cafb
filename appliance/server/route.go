package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

const bodyLimit = 64 << 10 // bytes, unless the route says otherwise

// Content types of answers that are streamed.
const (
	jsonLines   = "application/x-ndjson"
	eventStream = "text/event-stream"
	archive     = "application/zip"
)

// route is one row of the API's table.
type route struct {
	method, path string
	access       access
	root         bool // who holds the site's root key may call it, too
	summary      string
	in, out      reflect.Type // of the JSON bodies; nil: none
	recalls      bool         // it answers without a majority of the controllers, too
	active       bool         // only the active controller answers, though nothing changes
	lenient      bool         // unknown fields in the body are ignored: newer hosts may say more
	pending      string       // what an answer without a value, 202, means; empty: there always is one
	query        []string     // names of the query parameters it reads
	limit        int64        // bytes of body; 0: bodyLimit
	kind         string       // of the records it shows, if changes of them can be watched
	handle       func(c *call, in any) (any, error)
	stream       func(c *call, w http.ResponseWriter) error // instead of handle
	// content type of what stream writes; empty: nothing, or out
	media string
	takes string // content type of what stream reads, unless that is in
}

// table is the API, of whose routes each file here has those of its noun.
func (s *Server) table() []route {
	describe := route{
		method: http.MethodGet, path: "/v1/openapi.json", access: anyone, summary: "describe this API",
		handle: s.openAPI,
	}
	return slices.Concat(
		s.siteRoutes(), s.controllerRoutes(), s.backupRoutes(),
		s.siteConfigRoutes(), s.operatorRoutes(), s.certificateRoutes(), s.sessionRoutes(),
		s.enrolmentRoutes(), s.hostRoutes(), s.journalRoutes(),
		s.alarmRoutes(), s.receiverRoutes(), s.metricRoutes(), s.componentRoutes(), s.releaseRoutes(), s.updateRoutes(),
		s.recordRoutes(),
		[]route{describe},
	)
}

// nothing stands for the absence of a body.
type nothing struct{}

// on makes a route of a typed function.
func on[In, Out any](method, path string, need access, summary string, f func(c *call, in *In) (Out, error)) route {
	r := route{method: method, path: path, access: need, summary: summary}
	if in := reflect.TypeFor[In](); in != reflect.TypeFor[nothing]() {
		r.in = in
	}
	if out := reflect.TypeFor[Out](); out != reflect.TypeFor[nothing]() {
		r.out = out
	}
	r.handle = func(c *call, in any) (any, error) {
		body, _ := in.(*In) // nil where the route takes none
		return f(c, body)
	}
	return r
}

// The next five make handlers of managers' methods; name is the part of the path that names the object.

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

// orRoot lets in who holds the site's root key: it can always give the site an administrator, and do nothing else.
func (r route) orRoot() route {
	r.root = true
	return r
}

func (r route) atMost(bytes int64) route {
	r.limit = bytes
	return r
}

// leniently is for what hosts send.
func (r route) leniently() route {
	r.lenient = true
	return r
}

// orPending makes the answer 202, which means what is given here, when the handler returns nil.
func (r route) orPending(meaning string) route {
	r.pending = meaning
	return r
}

// atActive is for what reads the memory of managers.
func (r route) atActive() route {
	r.active = true
	return r
}

// watched lets /v1/watch show changes of records of the given kind.
func (r route) watched(kind string) route {
	r.kind = kind
	return r
}

// decode reads one JSON value. Unknown fields are errors, unless lenient: a misspelt option must not pass as absent.
func decode(body []byte, into any, lenient bool) error {
	decoder := json.NewDecoder(bytes.NewReader(body))
	if !lenient {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(into); err != nil {
		return api.Invalid.Errorf("cannot read request: %s", strings.TrimPrefix(err.Error(), "json: "))
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return api.Invalid.Errorf("cannot read request: there is more than one JSON value")
	}
	return nil
}

// guard wraps a route with everything that is the same for all.
func (s *Server) guard(r route) http.Handler {
	limit := r.limit
	if limit == 0 {
		limit = bodyLimit
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		c := s.identify(request)
		if err := s.direct(c, r); err != nil {
			fail(w, err)
			return
		}
		if r.stream != nil {
			defer s.present.enter(c, w, r.access)()
		}
		if !r.root || c.caller.Kind != "root" {
			if err := s.permit(c, r.access); err != nil {
				s.note(c, err)
				s.refuse(c, r, w, err)
				return
			}
		}
		if r.stream != nil {
			s.markStale(c, w)
			err := s.fresh(c, r, nil)
			if err == nil {
				err = r.stream(c, w)
			}
			if err != nil {
				fail(w, err)
			}
			return
		}
		body, err := io.ReadAll(http.MaxBytesReader(w, request.Body, limit))
		if err != nil {
			s.refuse(c, r, w,
				api.Invalid.Errorf("cannot read request: its body is cut short or larger than %d bytes", limit))
			return
		}
		out, err := s.answer(c, r, body)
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

func (s *Server) answer(c *call, r route, body []byte) (any, error) {
	var in any
	if r.in != nil {
		in = reflect.New(r.in).Interface()
		if err := decode(body, in, r.lenient); err != nil {
			return nil, err
		}
	}
	c.asks = onlyAsks(r, in)
	if err := s.fresh(c, r, in); err != nil {
		return nil, err
	}
	return r.handle(c, in)
}

// onlyAsks reports whether a call tells what a change would do. To look at a page of the console is no attempt at one.
func onlyAsks(r route, in any) bool {
	switch in := in.(type) {
	case *api.Update:
		return in.DryRun
	case *api.Administration:
		return in.DryRun
	}
	return strings.HasSuffix(r.path, "/plan")
}

// interrupted answers a request that this controller began and cannot end, because it restarts. What only reads can be
// sent to another one.
func interrupted(method string) error {
	if method == http.MethodGet {
		return api.Misdirected.Errorf("cannot answer: this controller restarts")
	}
	return &api.Problem{
		Kind: api.Busy, Detail: "cannot say whether this was done: the controller restarts",
		Hint: "look, and try again if it was not",
	}
}

// refuse answers with the error. Refused mutations of operators go to the audit record; those of strangers only to the
// log, or strangers could fill it.
func (s *Server) refuse(c *call, r route, w http.ResponseWriter, err error) {
	var p *api.Problem
	if !errors.As(err, &p) {
		if c.ctx.Err() != nil { // else nobody reads this
			fail(w, interrupted(r.method))
			return
		}
		s.config.Log.Error(
			"cannot serve request", "method", r.method, "path", c.request.URL.Path, "caller", c.by.Name, "error", err,
		)
		p = &api.Problem{}
	}
	if r.method != http.MethodGet && !c.asks && (c.caller.Kind == "operator" || c.caller.Kind == "root") {
		result := string(p.Kind)
		if result == "" {
			result = "fault"
		}
		detail, tell := s.refusals.detail(c.by.Name, p.Detail, s.config.Now())
		if !tell {
			fail(w, err)
			return
		}
		_, auditErr := s.config.Store.Update(c.ctx, func(tx *store.Tx) error {
			tx.AuditResult(c.by, r.summary, strings.TrimPrefix(c.request.URL.Path, "/v1/"), result, detail)
			return nil
		})
		if auditErr != nil {
			s.config.Log.Error("cannot audit", "error", auditErr)
		}
	}
	fail(w, err)
}
