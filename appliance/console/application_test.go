package console

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
)

func failedApplication() *api.Application {
	running := &api.ApplicationVersion{Package: "feeds@sha256:" + strings.Repeat("a", 64), Chart: "1.0.0", Revision: 7}
	desired := &api.ApplicationVersion{Package: "feeds@sha256:" + strings.Repeat("b", 64), Chart: "1.1.0", Revision: 9}
	return &api.Application{
		Name: "feeds", Namespace: "feeds", State: api.ApplicationFailed, Reason: "pre-upgrade hooks failed",
		Desired: desired, Running: running, RollbackTarget: running,
		Failure: &api.ApplicationFailure{
			Version: *desired, Time: today, Reason: "pre-upgrade hooks failed", Events: []string{"Pod migration: <b>"},
		},
		Snapshots: []api.ApplicationSnapshots{
			{ID: "one", Package: running.Package, Claims: []string{"data-feeds-db-0"}},
		},
	}
}

func TestApplications(t *testing.T) {
	const at = "/workloads/applications/feeds"
	h := healthy()
	contains(t, ask(h, "/workloads/applications").Body.String(), "1.0.0 (aaaaaaaaaaaa)", "hooks failed", at)
	contains(t, ask(h, at).Body.String(), "Pod migration: &lt;b&gt;", at+"/rollback?revision=7", at+"/retry")
	contains(t, ask(h, at+"/rollback").Body.String(), "returns to version 1.0.0")

	const restore = at + "/snapshots/one/restore"
	h.answers["POST /v1/applications/feeds/restore"] = failedApplication()
	page := ask(h, restore).Body.String()
	contains(t, page, "written to data-feeds-db-0", "roost app restore feeds one")
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if next := press(h, restore, url.Values{"seal": seal[1:]}).Header().Get("Location"); next != "" {
		t.Errorf("a restore without the typed name leads to %q", next)
	}
	next := press(h, restore, url.Values{"seal": seal[1:], "typed": {"feeds"}}).Header().Get("Location")
	if !strings.HasPrefix(next, at) {
		t.Errorf("the restore leads to %q", next)
	}
}
