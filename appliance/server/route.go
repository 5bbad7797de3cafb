package server

import (
	"context"
	"net/http"
	"reflect"

	"roost/appliance/rest"
	"roost/appliance/store"
)

// route is one entry of the route table.
type route struct {
	rest.Route[*call]

	access access // empty: admin
	policy

	stale  bool   // the route is also served without quorum
	active bool   // only the active controller serves it, although it changes nothing
	kind   string // kind of the records that it returns, if they can be watched

	auditsErrors bool // the errors of its stream are audited like those of a typed handler

	needsController bool  // its handler uses [Config.Controller]
	seedError       error // response of a seed, if it does not have the route's manager; nil: errSeed
	seedResult      any   // replaces that error; may be nil
}

// nothing is the type of an absent body.
type nothing struct{}

// on returns a route with a typed handler.
func on[In, Out any](method, path string, need access, id string, f func(c *call, in *In) (Out, error)) route {
	return route{Route: rest.On(method, path, id, f), access: need}
}

// onStream returns a route whose handler reads the request and writes the response itself.
func onStream(method, path string, need access, id string, f func(*call, http.ResponseWriter) error) route {
	return route{Route: rest.OnStream(method, path, id, f), access: need}
}

// onUpload returns a route whose handler reads a body of the given content type itself, and returns JSON.
func onUpload[Out any](method, path string, need access, id, media string, f func(*call) (Out, error)) route {
	r := onStream(method, path, need, id, func(c *call, w http.ResponseWriter) error {
		out, err := f(c)
		if err == nil {
			rest.WriteJSON(w, out)
		}
		return err
	})
	r.Consumes = media
	r.Out = reflect.TypeFor[Out]()
	r.auditsErrors = true
	return r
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
	r.Query = query
	return r
}

// consuming sets the content type that a stream reads.
func (r route) consuming(media string) route {
	r.Consumes = media
	return r
}

// producing sets the content type that a stream writes.
func (r route) producing(media string) route {
	r.Produces = media
	return r
}

// optionalBody accepts a request without a body. It is not derived from the body's type, because an empty PUT must not
// erase a configuration.
func (r route) optionalBody() route {
	r.BodyOptional = true
	return r
}

func (r route) maxBody(bytes int64) route {
	r.Limit = bytes
	return r
}

// leniently ignores unknown fields; it is for bodies that hosts send.
func (r route) leniently() route {
	r.Lenient = true
	return r
}

// orPending responds with 202 when the handler returns nil; meaning documents that response.
func (r route) orPending(meaning string) route {
	r.Pending = meaning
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
