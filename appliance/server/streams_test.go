package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/images"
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

// TestStreamsEndAtEndDates runs only the timer, as on a controller without quorum. One end date is extended.
func TestStreamsEndAtEndDates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		siteWith := func(ends map[images.Digest]time.Duration) *api.Site {
			site := &api.Site{Operators: map[images.Digest]string{"permanent": "ann reader"}}
			for key, end := range ends {
				site.Operators[key] = "bob " + api.Rights{Role: "reader", Until: began.Add(end)}.Encode()
			}
			return site
		}
		var open streams
		calls := map[images.Digest]*call{}
		for _, key := range []images.Digest{"first", "extended", "permanent"} {
			c := &call{ctx: t.Context(), request: httptest.NewRequest(http.MethodGet, "/", nil)}
			c.caller.Fingerprint = key
			open.add(c, httptest.NewRecorder(), requirement{role: reader})
			defer open.remove(c)
			calls[key] = c
		}
		open.cancelAtEndDates(siteWith(map[images.Digest]time.Duration{"extended": time.Minute}), time.Now)
		ends := map[images.Digest]time.Duration{"first": time.Hour, "extended": 2 * time.Hour}
		open.cancelAtEndDates(siteWith(ends), time.Now)
		for _, key := range []images.Digest{"first", "extended"} {
			<-calls[key].ctx.Done()
			if got := time.Since(began); got != ends[key] {
				t.Errorf("the stream %s ends after %s, want %s", key, got, ends[key])
			}
		}
		synctest.Wait()
		if calls["permanent"].ctx.Err() != nil {
			t.Error("a stream without an end date has ended")
		}
	})
}
