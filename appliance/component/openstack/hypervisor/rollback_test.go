package hypervisor

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/openstack/claimtest"
	"roost/appliance/component/openstack/openstacktest"
)

func TestRollBackMigration(t *testing.T) {
	const (
		deleted  = "DELETE /v2.0/ports/p/bindings/b"
		returned = `POST /allocations {` +
			`"m":{"allocations":{},"project_id":"p","user_id":"u","consumer_generation":1},` +
			`"web":{"allocations":{"a":{"resources":{"VCPU":%d}}},` +
			`"project_id":"p","user_id":"u","consumer_generation":2}}`
	)
	usage := func(provider string, cpus, generation int) string {
		return fmt.Sprintf(`{"allocations": {%q: {"resources": {"VCPU": %d}}}, "project_id": "p", "user_id": "u",
			"consumer_generation": %d}`, provider, cpus, generation)
	}
	record := func(vm, status string) string {
		return fmt.Sprintf(`{"migrations": [{"uuid": "m", "instance_uuid": %q, "status": %q}]}`, vm, status)
	}
	const migrations, server, bindings = "/v2.1/os-migrations", "/v2.1/servers/web", "/v2.0/ports/p/bindings"
	for name, test := range map[string]struct{ path, body, want string }{
		"interrupted":     {want: deleted + "\n" + fmt.Sprintf(returned, 1)},
		"resized since":   {"/allocations/web", usage("a", 4, 2), deleted + "\n" + fmt.Sprintf(returned, 4)},
		"target was lost": {"/allocations/m", `{"allocations": {}}`, deleted},
		"bound on the target": {bindings, `{"bindings": [{"host": "a", "status": "INACTIVE"}]}`,
			"PUT /v2.0/ports/p/bindings/a/activate\nPUT /v2.0/ports/p/bindings/a/activate"},
		"in progress": {server, `{"server": {"id": "web", "OS-EXT-SRV-ATTR:host": "a",
			"OS-EXT-STS:task_state": "migrating"}}`, ""},
		"completed":      {migrations, record("web", "completed"), ""},
		"runs elsewhere": {migrations, record("db", "error"), ""},
	} {
		apis := &openstacktest.CannedAPIs{Bodies: map[string]string{
			migrations:    record("web", "error"),
			server:        `{"server": {"id": "web", "OS-EXT-SRV-ATTR:host": "a"}}`,
			"/v2.0/ports": `{"ports": [{"id": "p"}]}`,
			bindings: `{"bindings": [{"host": "a", "status": "ACTIVE"},
				{"host": "b", "status": "INACTIVE"}]}`,
			"/allocations/m":   usage("a", 1, 1),
			"/allocations/web": usage("b", 1, 2),
		}}
		apis.Bodies[test.path] = test.body
		f, h := newFakeHypervisor(t, claimtest.NewLedger("a"))
		noError(t, f.boot("web", "running", ""))
		f.Session.Provider.HTTPClient.Transport = apis
		for range 2 {
			if err := h.rollBackMigrations(t.Context(), cephConfig()); err != nil && err != errUnsettled {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := strings.Join(apis.Changes, "\n"); got != test.want {
			t.Errorf("%s: got\n%s", name, got)
		}
	}
}
