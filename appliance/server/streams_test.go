package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// refreshingRecorder applies the site's records just before the response is written, and notes a reset of its stream.
type refreshingRecorder struct {
	*httptest.ResponseRecorder
	refresh func(context.Context)
	wasCut  bool
}

func (r *refreshingRecorder) Header() http.Header {
	r.refresh(context.Background())
	return r.ResponseRecorder.Header()
}

func (r *refreshingRecorder) SetWriteDeadline(time.Time) error {
	r.wasCut = true
	return nil
}

// TestDeniedStreamGetsItsError checks that a change of the site's records does not cancel a request that is being
// refused. Its caller would get a transport error instead of the missing role.
func TestDeniedStreamGetsItsError(t *testing.T) {
	o := newOffice(t)
	for _, path := range []string{"/v1/site/restore/plan", "/v2/edge/blobs/uploads/"} {
		request := httptest.NewRequest(http.MethodPost, path, nil)
		request.TLS = o.callers["reader"]
		w := &refreshingRecorder{ResponseRecorder: httptest.NewRecorder(), refresh: o.server.refresh}
		o.handler.ServeHTTP(w, request)
		if w.Code != http.StatusForbidden || w.wasCut {
			t.Errorf("POST %s: status %d, stream reset: %t; want 403 without a reset", path, w.Code, w.wasCut)
		}
	}
}
