package nova

import (
	"errors"
	"slices"
	"testing"

	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/component/openstack/session/sessiontest"
)

func TestLeftoversOfAMigration(t *testing.T) {
	apis := &openstacktest.CannedAPIs{Bodies: map[string]string{
		"/v2.0/ports": `{"ports": [{"id": "p"}]}`,
		"/v2.0/ports/p/bindings": `{"bindings": [{"host": "a", "status": "ACTIVE"},
			{"host": "b", "status": "INACTIVE"}]}`,
		"/v3/attachments": `{"attachments": [{"id": "old", "instance": "web"}, {"id": "new", "instance": "web"},
			{"id": "shared", "instance": "db"}]}`,
		"/v2.1/servers/web/os-volume_attachments": `{"volumeAttachments": [{"attachment_id": "new"}]}`,
	}}
	c := &Client{Session: sessiontest.Through(apis)}
	s := Server{ID: "web", Volumes: []struct{ ID string }{{"v"}}}
	err := errors.Join(c.RemoveInactiveBindings(t.Context(), s), c.RemoveUnusedAttachments(t.Context(), s))
	want := []string{"DELETE /v2.0/ports/p/bindings/b", "DELETE /v3/attachments/old"}
	if err != nil || !slices.Equal(apis.Changes, want) {
		t.Errorf("got %v, %v", apis.Changes, err)
	}
}
