package hub

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/server"
)

//go:embed operations.yaml
var operationsYAML []byte

const (
	bodyLimit   = 64 << 10 // default limit of a request body, in bytes
	bodyTimeout = 5 * time.Minute
	pageLimit   = 500

	mediaBytes = "application/octet-stream"
)

// route is one entry of the route table.
type route struct {
	server.Operation
	access  string
	global  bool   // the caller needs access to all groups
	keyOnly bool   // a browser's session is not enough
	retired bool   // a retired controller may use it
	action  string // audit action of a change; empty for reads and for the routes of sites
	limit   int64  // of the request body; 0: bodyLimit

	// handle runs while h.mu is held, unless unlocked is set. Its result must not share memory that can change.
	handle   func(c *call, in any) (any, error)
	unlocked bool
	stream   func(c *call, w http.ResponseWriter) error // replaces handle, and runs without the lock
}

// nothing is the type of an absent body.
type nothing struct{}

func on[In, Out any](method, path, access, id string, f func(*call, *In) (Out, error)) *route {
	r := newRoute(method, path, access, id)
	if in := reflect.TypeFor[In](); in != reflect.TypeFor[nothing]() {
		r.In = in
	}
	if out := reflect.TypeFor[Out](); out != reflect.TypeFor[nothing]() {
		r.Out = out
	}
	r.handle = func(c *call, in any) (any, error) {
		body, _ := in.(*In) // nil if the route has no body
		return f(c, body)
	}
	return r
}

func stream(method, path, access, id, produces string, f func(*call, http.ResponseWriter) error) *route {
	r := newRoute(method, path, access, id)
	r.stream, r.Produces = f, produces
	return r
}

func newRoute(method, path, access, id string) *route {
	return &route{Operation: server.Operation{Method: method, Path: path, Access: access, ID: id}, access: access}
}

func (r *route) evenRetired() *route           { r.retired = true; return r }
func (r *route) reads(query ...string) *route  { r.Query = query; return r }
func (r *route) audited(action string) *route  { r.action = action; return r }
func (r *route) allGroups() *route             { r.global = true; return r }
func (r *route) withKey() *route               { r.keyOnly = true; return r }
func (r *route) maxBody(bytes int64) *route    { r.limit = bytes; return r }
func (r *route) withoutLock() *route           { r.unlocked = true; return r }
func (r *route) takes(media string) *route     { r.Consumes = media; return r }
func (r *route) returns(t reflect.Type) *route { r.Out = t; return r }

func (h *Hub) routes() []*route {
	describe := sync.OnceValues(OpenAPI)
	openAPI := stream(http.MethodGet, "/v1/openapi.json", anyone, "describeThisAPI", "",
		func(_ *call, w http.ResponseWriter) error {
			text, err := describe()
			if err == nil {
				w.Header().Set("Content-Type", "application/json")
				w.Write(text) // the client is gone if this fails
			}
			return err
		})
	return slices.Concat(h.documentRoutes(), h.siteRoutes(), h.linkRoutes(), h.callRoutes(), h.alarmRoutes(),
		h.releaseRoutes(), h.campaignRoutes(), h.backupRoutes(), h.receiverRoutes(), h.statusRoutes(),
		h.archiveRoutes(), h.machineRoutes(), []*route{openAPI})
}

// OpenAPI returns the OpenAPI 3.1 document that a hub serves at /v1/openapi.json.
func OpenAPI() ([]byte, error) {
	var operations []server.Operation
	for _, r := range new(Hub).routes() {
		operations = append(operations, r.Operation)
	}
	return server.Describe("Roost hub", operationsYAML, operations)
}

// apiHandler returns the handler of the API, which the port and the links both serve.
func (h *Hub) apiHandler() http.Handler {
	mux := http.NewServeMux()
	for _, r := range h.routes() {
		mux.HandleFunc(r.Method+" "+r.Path, func(w http.ResponseWriter, request *http.Request) {
			h.serve(r, w, request)
		})
	}
	mux.HandleFunc("/v2/", h.serveRegistry)
	mux.Handle("/", server.Unrouted(mux))
	return mux
}

func (h *Hub) serve(r *route, w http.ResponseWriter, request *http.Request) {
	c := &call{ctx: request.Context(), request: request, peer: peerOf(request), action: r.action}
	w.Header().Set("Cache-Control", "no-store")
	h.mu.Lock()
	err := h.authorize(c, r)
	h.mu.Unlock()
	var out any
	switch {
	case err != nil:
	case r.stream != nil:
		err = r.stream(c, w)
	default:
		out, err = h.invoke(c, r, w)
	}
	switch {
	case err != nil:
		h.refuse(c, w, err)
	case out == nothing{}:
		w.WriteHeader(http.StatusNoContent)
	case r.stream == nil:
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(out) // the client is gone if this fails
	}
}

func (h *Hub) invoke(c *call, r *route, w http.ResponseWriter) (any, error) {
	timeout := bodyTimeout
	// Anyone can create a root, and the admission or the charter is in the body.
	if r.access == candidate && c.site == nil || r.access == anyone && r.In != nil {
		select {
		case h.candidates <- struct{}{}:
			defer func() { <-h.candidates }()
		default:
			return nil, api.Busy.Errorf("cannot serve site: too many others without an admission are sending documents")
		}
		timeout = link.Timeout
	}
	var in any
	if r.In != nil {
		if s := c.site; s != nil && c.person == nil {
			defer s.bodies.Add(-1)
			if s.bodies.Add(1) > maxBodies {
				return nil, api.Busy.Errorf("cannot serve site: it is already sending %d requests", maxBodies)
			}
		}
		limit := max(r.limit, bodyLimit)
		// A page's call has no connection.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeout))
		body, err := io.ReadAll(http.MaxBytesReader(w, c.request.Body, limit))
		if err != nil {
			return nil, api.Invalid.Errorf("cannot read request: its body is truncated or larger than %d bytes", limit)
		}
		if in = reflect.New(r.In).Interface(); bytes.Equal(bytes.TrimSpace(body), []byte("null")) {
			body = nil
		}
		if err := server.Decode(body, in, c.person == nil); err != nil { // a newer release of a site may send more
			return nil, err
		}
	}
	if r.unlocked {
		return r.handle(c, in)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.authorize(c, r); err != nil { // the site or the person may have been removed meanwhile
		return nil, err
	}
	return r.handle(c, in)
}

// refuse responds with an error. It audits only the refusals of known people, so that no stranger can fill the log.
func (h *Hub) refuse(c *call, w http.ResponseWriter, err error) {
	problem, known := errors.AsType[*api.Problem](err)
	if !known && c.ctx.Err() == nil {
		h.config.Log.Error("cannot serve request", "method", c.request.Method, "path", c.request.URL.Path, "error", err)
	}
	if known && c.person != nil && c.action != "" {
		h.mu.Lock()
		record := h.auditResult(c, c.request.URL.Path, string(problem.Kind), problem.Detail)
		h.mu.Unlock()
		if err := h.db.Write(c.ctx, record); err != nil {
			h.config.Log.Error("cannot audit", "error", err)
		}
	}
	server.Fail(w, err)
}

// page returns the part of a list that the parameters after and limit select. The cursor is an index.
func page[T, Out any](c *call, all []T, show func(T) Out) (*api.HubPage[Out], error) {
	from, limit := 0, pageLimit
	for name, value := range map[string]*int{"after": &from, "limit": &limit} {
		if text := c.query(name); text != "" {
			n, err := strconv.Atoi(text)
			if *value = n; err != nil || n < 0 {
				return nil, api.Invalid.Errorf("cannot use parameter %s: want a number that is not negative", name)
			}
		}
	}
	from = min(from, len(all))
	to := min(from+min(max(limit, 1), pageLimit), len(all))
	out := &api.HubPage[Out]{Items: make([]Out, 0, to-from), Found: len(all)}
	for _, item := range all[from:to] {
		out.Items = append(out.Items, show(item))
	}
	if to < len(all) {
		out.Next = strconv.Itoa(to)
	}
	return out, nil
}
