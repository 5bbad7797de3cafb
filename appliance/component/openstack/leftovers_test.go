package openstack

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"roost/appliance/component/openstack/session/sessiontest"
)

// cannedAPIs responds to GET requests by their path, and records the others.
type cannedAPIs struct {
	bodies  map[string]string
	changes []string
}

func (a *cannedAPIs) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.Method != http.MethodGet {
		change := r.Method + " " + r.URL.Path
		if r.Body != nil {
			body, _ := io.ReadAll(r.Body) // it is in memory
			change += " " + string(body)
		}
		if a.changes = append(a.changes, change); r.Method != http.MethodPut && r.URL.Port() != "8776" {
			w.WriteHeader(http.StatusNoContent)
			return w.Result(), nil
		}
	}
	_, err := w.WriteString(a.bodies[r.URL.Path])
	return w.Result(), err
}

func TestLeftoversOfAMigration(t *testing.T) {
	apis := &cannedAPIs{bodies: map[string]string{
		"/v2.0/ports": `{"ports": [{"id": "p"}]}`,
		"/v2.0/ports/p/bindings": `{"bindings": [{"host": "a", "status": "ACTIVE"},
			{"host": "b", "status": "INACTIVE"}]}`,
		"/v3/attachments": `{"attachments": [{"id": "old", "instance": "web"}, {"id": "new", "instance": "web"},
			{"id": "shared", "instance": "db"}]}`,
		"/v2.1/servers/web/os-volume_attachments": `{"volumeAttachments": [{"attachment_id": "new"}]}`,
	}}
	c := &novaClient{Session: sessiontest.Through(apis)}
	s := server{ID: "web", Volumes: []struct{ ID string }{{"v"}}}
	err := errors.Join(c.removeInactiveBindings(t.Context(), s), c.removeUnusedAttachments(t.Context(), s))
	want := []string{"DELETE /v2.0/ports/p/bindings/b", "DELETE /v3/attachments/old"}
	if err != nil || !slices.Equal(apis.changes, want) {
		t.Errorf("got %v, %v", apis.changes, err)
	}
}
