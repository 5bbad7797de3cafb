package console

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestServiceGroup(t *testing.T) {
	h := healthy()
	g := &api.ServiceGroup{Name: "db", Spec: &spec.Service{}, State: api.Up, Instances: []api.ServiceInstance{
		{State: api.InstanceActive, Host: "0", HostName: "worker-0", Successor: "worker-1", Exclusive: true},
	}}
	h.answers["GET /v1/services"] = &api.List[*api.ServiceGroup]{Items: []*api.ServiceGroup{{Name: "site"}, g}}
	h.answers["GET /v1/services/db"] = g
	h.answers["POST /v1/services/db/move"] = g
	const move = "/services/groups/db/move?host=worker-0"
	for path, want := range map[string]string{
		"/services": `href="/services/groups/db"`, "/services/groups/db": move, move: "has started on worker-1",
	} {
		if page := ask(h, path).Body.String(); !strings.Contains(page, want) {
			t.Fatalf("%s has no %q: %s", path, want, page)
		}
	}
	press(h, move, url.Values{"seal": sealed.FindStringSubmatch(ask(h, move).Body.String())[1:]})
	if !slices.Equal(h.calls, []string{`POST /v1/services/db/move {"host":"worker-0"}`}) {
		t.Errorf("the calls are %q", h.calls)
	}
}
