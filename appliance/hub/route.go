package hub

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/rest"
)

//go:embed operations.yaml
var operationsYAML []byte

const bodyTimeout = 5 * time.Minute

// route is one entry of the route table.
type route struct {
	rest.Route[*call]
	access  string
	global  bool   // the caller needs access to all groups
	keyOnly bool   // a browser's session is not enough
	retired bool   // a retired controller may use it
	action  string // audit action of a change; empty for reads and for the routes of sites

	vmOperators bool // the operators of single VMs may use it with their key; its handler limits what they get

	// A typed handler runs while h.mu is held, unless unlocked is set, and its result must not share memory that can
	// change. A stream runs without the lock.
	unlocked bool
}

// nothing is the type of an absent body.
type nothing struct{}

func on[In, Out any](method, path, access, id string, f func(*call, *In) (Out, error)) *route {
	return &route{Route: rest.On(method, path, id, f), access: access}
}

func stream(method, path, access, id, produces string, f func(*call, http.ResponseWriter) error) *route {
	r := &route{Route: rest.OnStream(method, path, id, f), access: access}
	r.Produces = produces
	return r
}

func (r *route) evenRetired() *route           { r.retired = true; return r }
func (r *route) reads(query ...string) *route  { r.Query = query; return r }
func (r *route) audited(action string) *route  { r.action = action; return r }
func (r *route) optionalBody() *route          { r.BodyOptional = true; return r }
func (r *route) allGroups() *route             { r.global = true; return r }
func (r *route) orVMOperator() *route          { r.vmOperators = true; return r }
func (r *route) withKey() *route               { r.keyOnly = true; return r }
func (r *route) maxBody(bytes int64) *route    { r.Limit = bytes; return r }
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
		h.archiveRoutes(), h.machineRoutes(), h.operationRoutes(), h.sessionRoutes(), h.orderRoutes(),
		h.diagnosticRoutes(), h.applicationRoutes(), []*route{openAPI})
}

// OpenAPI returns the OpenAPI 3.1 document that a hub serves at /v1/openapi.json.
func OpenAPI() ([]byte, error) {
	var endpoints []rest.Endpoint
	for _, r := range new(Hub).routes() {
		e := rest.Endpoint{Operation: r.Operation, Access: r.access, Public: r.access == anyone}
		endpoints = append(endpoints, e)
	}
	d, err := rest.Describe(rest.API{
		Title: "Roost hub", Server: map[string]any{"url": "/"}, Docs: operationsYAML, Endpoints: endpoints,
		SchemaName: schemaName,
	})
	if err != nil {
		return nil, err
	}
	return d.OpenAPI()
}

// schemaName returns the name of a type's schema. Unlike a site's API, the hub's was released with inlined lists.
func schemaName(t reflect.Type) string {
	if strings.Contains(t.Name(), "[") {
		return ""
	}
	return t.Name()
}

// apiHandler returns the handler of the API, which the port and the links both serve.
func (h *Hub) apiHandler() http.Handler {
	mux := http.NewServeMux()
	for _, r := range h.routes() {
		mux.HandleFunc(r.Pattern(), func(w http.ResponseWriter, request *http.Request) {
			h.serve(r, w, request)
		})
	}
	mux.HandleFunc("/v2/", h.serveRegistry)
	mux.Handle("/", rest.Unrouted(mux))
	return mux
}

func (h *Hub) serve(r *route, w http.ResponseWriter, request *http.Request) {
	c := &call{ctx: request.Context(), request: request, peer: peerOf(request), action: r.action}
	w.Header().Set("Cache-Control", "no-store")
	r.Serve(w, request, c, rest.Guard{
		Authorize: func() error {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.authorize(c, r)
		},
		Invoke: func(handler func(any) error) error {
			err := h.invoke(c, r, w, handler)
			if err == nil && c.fitPage != nil {
				c.fitPage()
			}
			return err
		},
		Refuse: func(err error) {
			if c.person != nil && c.person.Rights().IsLimited() && api.Denied.In(err) { // also a read is audited
				c.action = cmp.Or(c.action, r.ID)
			}
			h.refuse(c, w, err)
		},
		Compressible: func() bool { return r.Method == http.MethodGet && r.access == reader },
	})
}

// invoke runs a handler within the limits on concurrent bodies, and with the lock that its route needs.
func (h *Hub) invoke(c *call, r *route, w http.ResponseWriter, handler func(in any) error) error {
	if r.Stream != nil {
		return handler(nil)
	}
	timeout := bodyTimeout
	// Anyone can create a root, and the admission or the charter is in the body.
	if r.access == candidate && c.site == nil || r.access == anyone && r.In != nil {
		select {
		case h.candidates <- struct{}{}:
			defer func() { <-h.candidates }()
		default:
			return api.Busy.Errorf("cannot serve site: too many others without an admission are sending documents")
		}
		timeout = link.Timeout
	}
	if s := c.site; r.In != nil && s != nil && c.person == nil {
		defer s.bodies.Add(-1)
		if s.bodies.Add(1) > maxBodies {
			return api.Busy.Errorf("cannot serve site: it is already sending %d requests", maxBodies)
		}
	}
	in, err := r.readInput(c, w, timeout)
	if err != nil {
		return err
	}
	if r.unlocked {
		return handler(in)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.authorize(c, r); err != nil { // the site or the person may have been removed meanwhile
		return err
	}
	return handler(in)
}

// readInput returns the decoded body of a call, or nil if the route has none.
func (r *route) readInput(c *call, w http.ResponseWriter, timeout time.Duration) (any, error) {
	if r.In == nil {
		return nil, nil
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeout)) // a page's call has no connection
	body, err := r.ReadBody(w, c.request)
	if err != nil {
		return nil, err
	}
	if bytes.Equal(bytes.TrimSpace(body), []byte("null")) {
		body = nil
	}
	operation := r.Operation
	operation.Lenient = c.person == nil // a newer release of a site may send more
	return operation.Decode(body)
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
	rest.Fail(w, err)
}
