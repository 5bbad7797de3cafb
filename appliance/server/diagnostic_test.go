package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// callDiagnostic makes a call on a diagnostic link, and reports whether the link has carried it.
func (o *office) callDiagnostic(caller, method, path string) (w *httptest.ResponseRecorder, carried bool) {
	w = o.callWithin(withDiagnostic(o.t.Context(), diagnosticConn{}), caller, method, path, "{}")
	return w, !strings.Contains(w.Body.String(), errNotDiagnosis.Detail)
}

// TestDiagnosticLink calls every route on a diagnostic link, at a controller whose quorum has returned.
func TestDiagnosticLink(t *testing.T) {
	o := newOffice(t)
	for _, r := range o.server.routes {
		path := pathParameter.ReplaceAllString(r.Path, "nothing")
		changesOrSecret := r.Method != http.MethodGet || r.Stream != nil || r.access == admin
		if _, carried := o.callDiagnostic("admin", r.Method, path); carried && changesOrSecret && !r.stale {
			t.Errorf("it carries %s %s", r.Method, r.Path)
		}
		for _, stranger := range []string{"nobody", "stranger", "dismissed"} {
			if w, carried := o.callDiagnostic(stranger, r.Method, path); carried && w.Code != http.StatusForbidden &&
				(stranger != "dismissed" || rank(r.access) >= 0) { // the public routes admit any operator's certificate
				t.Errorf("%s gets %d for %s %s", stranger, w.Code, r.Method, r.Path)
			}
		}
	}
	for _, path := range []string{"/", "/hosts", "/v2/", "/v2/edge/manifests/1.0", "/v1/unknown"} {
		if _, carried := o.callDiagnostic("admin", http.MethodGet, path); carried {
			t.Errorf("it carries %s", path)
		}
	}
	if w, _ := o.callDiagnostic("reader", http.MethodGet, "/v1/hosts"); w.Code != http.StatusOK {
		t.Errorf("a reader gets %d for the hosts: %s", w.Code, w.Body)
	}
	if w, _ := o.callDiagnostic("reader", http.MethodPost, "/v1/hosts/host/journal"); w.Code != http.StatusForbidden {
		t.Errorf("a reader gets %d for a journal: %s", w.Code, w.Body)
	}
}

// TestNewRouteOnDiagnosticLink checks that allowStale alone decides for a route that is added later.
func TestNewRouteOnDiagnosticLink(t *testing.T) {
	o := newOffice(t)
	handler := list(func(context.Context) (string, error) { return "done", nil })
	o.server.routes = []route{
		on(http.MethodGet, "/v1/forgotten", "", "showForgotten", handler).withDefaults(),
		on(http.MethodPost, "/v1/forgotten", reader, "changeForgotten", handler).withDefaults(),
		on(http.MethodPost, "/v1/declared", operator, "declared", handler).allowStale().withDefaults(),
	}
	o.handler = o.server.Handler()
	for _, r := range o.server.routes {
		if w, _ := o.callDiagnostic("admin", r.Method, r.Path); (w.Code == http.StatusOK) != r.stale {
			t.Errorf("%s %s: %d, %s", r.Method, r.Path, w.Code, w.Body)
		}
	}
}
