package server

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/store"
)

// TestRefusalsAreBounded has a reader send what is refused, a thousand times in a minute.
func TestRefusalsAreBounded(t *testing.T) {
	var r refusalLimiter
	now := time.Unix(0, 0)
	lines := 0
	last := ""
	for range 1000 {
		now = now.Add(60 * time.Millisecond)
		if text, ok := r.detail("operator/eve", "denied", now); ok {
			lines++
			last = text
		}
	}
	if lines != 26 && lines != 25 {
		t.Errorf("%d lines in a minute", lines)
	}
	if !strings.Contains(last, "refused requests before it") {
		t.Errorf("the last line does not tell of those that have none: %s", last)
	}
	if text, ok := r.detail("operator/ann", "denied", now); !ok || text != "denied" {
		t.Errorf("another caller gets %q, %v", text, ok)
	}
}

// TestQuestionsAreNoAttempts: the audit record does not say that somebody tried what they asked about.
func TestQuestionsAreNoAttempts(t *testing.T) {
	o := newOffice(t)
	for _, c := range []struct{ path, body string }{
		{"/v1/updates", `{"release":{"name":"edge","version":"9.9.9"},"dryRun":true}`},
		{"/v1/hosts/none/lock", `{"dryRun":true}`}, {"/v1/site/config/plan", `{"schema":1}`},
		{"/v1/hosts/none/unlock", `{}`},
	} {
		if w := o.call("operator", http.MethodPost, c.path, c.body); w.Code < 400 {
			t.Errorf("%s: %d %s", c.path, w.Code, w.Body)
		}
	}
	if err := o.store.View(t.Context(), func(tx *store.Tx) error {
		if all := store.Records().List(tx); len(all) != 1 || all[0].Action != "unlock host" {
			t.Errorf("the record has %d lines, want that of the one change: %+v", len(all), all)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// A controller that restarts in the middle of a request says so: the client then reads elsewhere, and does not repeat a
// change.
func TestInterruptedRequests(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	stop()
	for method, status := range map[string]int{
		http.MethodGet: http.StatusMisdirectedRequest, http.MethodPost: http.StatusTooManyRequests,
	} {
		answer := httptest.NewRecorder()
		(&Server{}).refuse(&call{ctx: ctx}, onStream(method, "/", "", "", nil), answer, errors.New("context canceled"))
		if answer.Code != status {
			t.Errorf("%s: %d %s", method, answer.Code, answer.Body)
		}
	}
}
