package server

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestWrongMethod(t *testing.T) {
	o := newOffice(t)
	for _, c := range []struct {
		method, path string
		status       int
		allow        string
	}{
		{"GET", "/v1/hosts/host/lock", http.StatusMethodNotAllowed, "POST"},
		{"DELETE", "/v1/updates", http.StatusMethodNotAllowed, "GET, HEAD, POST"},
		{"GET", "/v1/nothing", http.StatusNotFound, ""},
	} {
		answer := httptest.NewRecorder()
		request := httptest.NewRequest(c.method, c.path, nil)
		request.TLS = o.callers["admin"]
		o.handler.ServeHTTP(answer, request)
		if allow := answer.Header().Get("Allow"); answer.Code != c.status || allow != c.allow {
			t.Errorf("%s %s: %d, Allow %q; want %d, %q", c.method, c.path, answer.Code, allow, c.status, c.allow)
		}
	}
}
