package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestRestartKeepsQuorum: a restart that breaks the quorum has no button, only a link to the forced one.
func TestRestartKeepsQuorum(t *testing.T) {
	h := healthy()
	status := &api.StoreStatus{}
	for _, host := range h.answers["GET /v1/hosts"].(*api.List[*api.Host]).Items {
		if host.Name == "controller-0" || host.Name == "worker-0" {
			status.Members = append(status.Members, api.Member{Host: host.ID, State: api.Voter})
		}
	}
	status.Members = append(status.Members, api.Member{Name: "lost", State: api.Voter,
		UnreachableSince: time.Unix(1, 0)})
	h.answers["GET /v1/site/status"] = &api.SiteStatus{Store: status}
	h.answers["POST /v1/hosts/worker-0/restart"] = &api.Host{}
	const path = "/hosts/worker-0/restart"
	question := ask(h, path).Body.String()
	if strings.Contains(question, `class="main"`) || !strings.Contains(question, `href="`+path+`/force"`) {
		t.Errorf("the question is %s", question)
	}
	question, code := agree(t, h, path+"/force", url.Values{"typed": {"worker-0"}})
	if code != http.StatusSeeOther || !strings.Contains(question, "lose its quorum") ||
		!strings.Contains(question, "restart?force=true") {
		t.Errorf("%d, %q, %s", code, h.calls, question)
	}
}
