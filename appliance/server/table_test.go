package server

import (
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestRoutesOutsideTheTableAreRefused(t *testing.T) {
	defer func() {
		if text, _ := recover().(string); !strings.Contains(text, "does not list unlisted") {
			t.Errorf("got the panic %q", text)
		}
	}()
	New(Config{Routes: Routes{onStream(http.MethodGet, "/v1/unlisted", reader, "unlisted", nil)}})
}

// TestRoutesWithoutTheirManager calls a server that, like a seed, has only some of the managers.
func TestRoutesWithoutTheirManager(t *testing.T) {
	o := newOffice(t)
	get := http.MethodGet
	post := http.MethodPost
	for _, test := range []struct {
		caller, method, path string
		status               int
		want                 string
	}{
		{"admin", get, "/v1/site/status", http.StatusConflict, "only a seed"},
		{"admin", post, "/v1/site/restore", http.StatusConflict, "only a seed"},
		{"admin", post, "/v1/openstack/restore", http.StatusConflict, "only a seed"},
		{"admin", get, "/v1/site/membership", http.StatusConflict, "cannot use a fleet"},
		{"reader", get, "/v1/site/secrets", http.StatusOK, "{"},
		{"reader", post, "/v1/backups/kit", http.StatusForbidden, "it needs the role admin"},
	} {
		w := o.call(test.caller, test.method, test.path, "")
		if w.Code != test.status || !strings.Contains(w.Body.String(), test.want) {
			t.Errorf("%+v: got %d %s", test, w.Code, w.Body)
		}
	}
	if o.audited("restore site", string(api.Conflict)) != 1 {
		t.Error("the refused restore is not audited")
	}
}
