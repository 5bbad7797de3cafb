// Package rest has what the REST APIs of a site and of the hub share: typed routes, their dispatch, the decoding of
// bodies, errors as RFC 9457 problems, and the OpenAPI 3.1 document that derives from a route table.
//
// It identifies no caller and has no roles. Each server adds its own policy to a [Route], and applies it in a [Guard].
//
// Promises: no handler runs unless its guard has authorized the request; a body is never read beyond its route's
// limit; the text of an error that is not an [api.Problem] is not revealed; a response is compressed only if its guard
// declares that it has no secrets.
//
// Rejected: a web framework (the table is shorter than its configuration); handlers generated from a hand-written
// OpenAPI file (two sources of truth); one authorization for both servers (they have no kind of caller in common).
package rest

import (
	"net/http"
	"reflect"

	"github.com/klauspost/compress/gzhttp"
)

// Content types of streamed bodies.
const (
	Bytes       = "application/octet-stream"
	EventStream = "text/event-stream"
	Gzip        = "application/gzip"
	JSONLines   = "application/x-ndjson"
	Metrics     = "text/plain; version=0.0.4"
	TSV         = "text/tab-separated-values"
	Zip         = "application/zip"
	WebSocket   = "websocket" // no content type: the connection changes its protocol
)

// Operation describes the request and the response of a route.
type Operation struct {
	Method, Path string
	ID           string // OpenAPI operation ID and key in operations.yaml; it never changes once released

	Query        []string     // names of its query parameters
	Header       string       // name of a request header that it reads
	In, Out      reflect.Type // types of the JSON bodies; nil: none
	Limit        int64        // size limit of the request body in bytes; 0: BodyLimit
	BodyOptional bool         // an empty request body means {}
	Lenient      bool         // unknown fields in the body are ignored, because a newer release may send more
	Pending      string       // meaning of the 202 response to a nil result; empty: there is none
	Consumes     string       // content type that a stream reads, unless it reads In
	Produces     string       // content type that a stream writes, unless it writes one Out
}

// Pattern returns the operation's pattern for [http.ServeMux].
func (o Operation) Pattern() string { return o.Method + " " + o.Path }

// Route is an operation with its handler. C is the server's type for a request with its caller.
type Route[C any] struct {
	Operation
	Handle func(c C, in any) (out any, err error) // in points to an In, or is nil; a nil out has no body
	Stream func(c C, w http.ResponseWriter) error // replaces Handle
}

// On returns a route with a typed handler. A struct without fields as In or Out stands for an absent body.
func On[C, In, Out any](method, path, id string, f func(c C, in *In) (Out, error)) Route[C] {
	o := Operation{Method: method, Path: path, ID: id, In: bodyType[In](), Out: bodyType[Out]()}
	handle := func(c C, in any) (any, error) {
		body, _ := in.(*In) // nil if the route has no body
		out, err := f(c, body)
		if o.Out == nil {
			return nil, err
		}
		return out, err
	}
	return Route[C]{Operation: o, Handle: handle}
}

// OnStream returns a route whose handler reads the request and writes the response itself.
func OnStream[C any](method, path, id string, f func(c C, w http.ResponseWriter) error) Route[C] {
	return Route[C]{Operation: Operation{Method: method, Path: path, ID: id}, Stream: f}
}

func bodyType[T any]() reflect.Type {
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Struct && t.NumField() == 0 {
		return nil
	}
	return t
}

// Guard applies a server's policy to one request. All its functions are required.
type Guard struct {
	// Authorize checks the caller, before the body is read.
	Authorize func() error
	// Invoke decodes the body, unless the route is a stream, and passes it to handler. It surrounds that with the
	// server's limits, locks and auditing.
	Invoke func(handler func(in any) error) error
	// Refuse responds with the error of Authorize or Invoke.
	Refuse func(error)
	// Compressible reports whether the result of a typed handler has no secrets. The size of a compressed response
	// would reveal a secret to someone who can put guesses beside it (BREACH).
	Compressible func() bool
}

// Serve dispatches a request to the route's handler, and writes the response.
func (r Route[C]) Serve(w http.ResponseWriter, request *http.Request, c C, guard Guard) {
	if err := guard.Authorize(); err != nil {
		guard.Refuse(err)
		return
	}
	var out any
	err := guard.Invoke(func(in any) (err error) {
		if r.Stream != nil {
			return r.Stream(c, w)
		}
		out, err = r.Handle(c, in)
		return err
	})
	if err != nil {
		guard.Refuse(err)
		return
	}
	if r.Stream != nil {
		return
	}
	respond := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { r.respond(w, out) })
	if guard.Compressible() {
		respond = Compressed(respond)
	}
	respond(w, request)
}

// Compressed applies gzip to the responses that are larger than a packet, if the client accepts it. Zstandard is not
// offered, because each of its encoders keeps megabytes.
func Compressed(next http.Handler) http.HandlerFunc {
	wrap, _ := gzhttp.NewWrapper(gzhttp.EnableZstd(false)) // the options are valid
	return wrap(next)
}

func (o Operation) respond(w http.ResponseWriter, out any) {
	w.Header().Set("Cache-Control", "no-store")
	switch {
	case out == nil:
		w.WriteHeader(http.StatusNoContent)
	case o.Pending != "" && reflect.ValueOf(out).IsNil():
		w.WriteHeader(http.StatusAccepted)
	default:
		WriteJSON(w, out)
	}
}

// WriteJSON responds with one JSON value.
func WriteJSON(w http.ResponseWriter, out any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	encode(w, out) // the client is gone if this fails
}
