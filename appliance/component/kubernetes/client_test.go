package kubernetes

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

// respondWith returns a client whose server responds to every request with a status and a message.
func respondWith(t *testing.T, status int, message string) *apiClient {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, message, status)
	}))
	t.Cleanup(server.Close)
	return newClient(server.URL, server.Client().Transport)
}

func TestErrorsHaveStatus(t *testing.T) {
	for _, test := range []struct {
		status                int
		text                  string
		notFound, unavailable bool
	}{
		{http.StatusNotFound, "cannot find /a in Kubernetes: not found", true, false},
		{http.StatusConflict, "cannot GET /a in Kubernetes: 409 no", false, false},
		{http.StatusTooManyRequests, "cannot GET /a in Kubernetes: 429 no", false, true},
		{http.StatusBadGateway, "cannot GET /a in Kubernetes: 502 no", false, true},
	} {
		err := respondWith(t, test.status, "no").get(t.Context(), "/a", nil)
		if !hasStatus(err, test.status) || err.Error() != test.text || errors.Is(err, errNotFound) != test.notFound ||
			isUnavailable(err) != test.unavailable {
			t.Errorf("status %d: got %#v, %v", test.status, err, err)
		}
	}
}

// TestWorst has the reason of a host fit into a line of a table.
func TestWorst(t *testing.T) {
	for text, want := range map[string]string{
		"[+]ping ok\n[-]poststarthook/rbac/bootstrap-roles failed: reason withheld\n[+]shutdown ok\nreadyz check failed\n": "poststarthook/rbac/bootstrap-roles failed: reason withheld",
		"not now\n": "not now",
		"":          "",
	} {
		if got := summarize(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
