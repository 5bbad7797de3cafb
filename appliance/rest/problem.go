package rest

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"roost/appliance/api"
)

// status maps a kind of error to its HTTP status and title. No other code does.
func status(kind api.Kind) (code int, title string) {
	switch kind {
	case api.Invalid:
		return http.StatusBadRequest, "Invalid request"
	case api.NotFound:
		return http.StatusNotFound, "Not found"
	case api.NotAllowed:
		return http.StatusMethodNotAllowed, "Method not allowed"
	case api.Conflict:
		return http.StatusConflict, "Conflict with the current state"
	case api.Denied:
		return http.StatusForbidden, "Permission denied"
	case api.Busy:
		return http.StatusTooManyRequests, "Too many requests"
	case api.Gone:
		return http.StatusGone, "No longer available"
	case api.Misdirected:
		return http.StatusMisdirectedRequest, "Another controller is active"
	}
	return http.StatusInternalServerError, "Internal server error"
}

// Fail responds with an RFC 9457 problem. The text of an error that is not an [api.Problem] is not revealed.
func Fail(w http.ResponseWriter, err error) {
	out := api.Problem{Detail: "cannot serve request: internal error"}
	var p *api.Problem
	if errors.As(err, &p) {
		out = *p
	}
	out.Status, out.Title = status(out.Kind)
	out.Type = "about:blank"
	if out.Kind != "" {
		out.Type = "urn:roost:problem:" + string(out.Kind)
	}
	if out.Kind == api.Busy {
		w.Header().Set("Retry-After", strconv.Itoa(5))
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(out.Status)
	json.NewEncoder(w).Encode(out) // the client is gone if this fails
}

// Unrouted handles requests that match no route of mux: with 405 if a route has the path, otherwise with 404.
func Unrouted(mux *http.ServeMux) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var allowed []string
		for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"} {
			other := *r
			other.Method = method
			if _, pattern := mux.Handler(&other); strings.Contains(pattern, " /v1/") {
				allowed = append(allowed, method)
			}
		}
		if len(allowed) == 0 {
			// frozen: release 0.4 matches the words after the first colon
			Fail(w, api.NotFound.Errorf("cannot %s %s: no such route; /v1/openapi.json lists them",
				r.Method, r.URL.Path).WithCode(api.CodeNoRoute))
			return
		}
		methods := strings.Join(allowed, ", ")
		w.Header().Set("Allow", methods)
		Fail(w, api.NotAllowed.Errorf("cannot %s %s: the path takes only %s", r.Method, r.URL.Path, methods))
	}
}
