package server

import (
	"net/http"
	"reflect"
)

// This file lets the hub's API share the conventions of a site's: problems, request bodies and the OpenAPI document.

const mediaBytes = "application/octet-stream"

// Fail responds with an RFC 9457 problem. The text of any other error is not revealed.
func Fail(w http.ResponseWriter, err error) { fail(w, err) }

// Unrouted returns the handler for requests below /v1/ that match no route of mux.
func Unrouted(mux *http.ServeMux) http.Handler { return unrouted(mux) }

// Decode reads a request body. Unless lenient is set, an unknown field is an error.
func Decode(body []byte, into any, lenient bool) error {
	return route{lenient: lenient}.decode(body, into)
}

// Operation describes a route of another API.
type Operation struct {
	Method, Path string
	ID           string       // key in the prose of [Describe]
	Access       string       // class of callers
	Query        []string     // names of its query parameters
	In, Out      reflect.Type // types of the JSON bodies; nil: none
	// Content types of bodies that are not one JSON value.
	Consumes, Produces string
}

// Describe returns the OpenAPI document of the hub's API. docs has the format of operations.yaml.
func Describe(title string, docs []byte, operations []Operation) ([]byte, error) {
	var routes []route
	for _, o := range operations {
		routes = append(routes, route{
			method: o.Method, path: o.Path, id: o.ID, access: access(o.Access), query: o.Query, in: o.In, out: o.Out,
			consumes: o.Consumes, produces: o.Produces,
		})
	}
	m, err := buildAPIModel(docs, routes, hubSchemaName)
	if err != nil {
		return nil, err
	}
	return m.document(title, object{"url": "/"})
}
