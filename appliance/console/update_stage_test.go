package console

import (
	"net/http"
	"testing"
	"time"

	"roost/appliance/api"
)

// confirms checks that the page of an action shows a text, and that confirming it makes a call.
func confirms(t *testing.T, h *harbour, path, shown, call string) {
	t.Helper()
	question, status := agree(t, h, path, nil)
	contains(t, question, shown)
	if status != http.StatusSeeOther {
		t.Fatalf("%s: %d %s", path, status, question)
	}
	contains(t, h.calls[len(h.calls)-1], call)
}

func TestSchedule(t *testing.T) {
	h := working()
	start := today.Add(30 * time.Hour)
	planned := []api.HostUpdate{
		{Host: "a", Name: "worker-0", State: "waiting", ExpectedStart: start, ExpectedSeconds: 600, Canary: true},
	}
	u := h.answers["GET /v1/updates/latest"].(*api.Update)
	u.State = api.Running
	u.Hosts = planned
	u.WaitsFor = api.WaitsForWindow
	u.Reason = "wait, or resume --now instead"
	u.ReasonCode = api.CodeOutsideWindow
	contains(t, ask(h, "/updates").Body.String(), "canary", "at about "+zonedTime(start, today), "about 10 min",
		"Ends at about "+zonedTime(start.Add(10*time.Minute), today), `href="/updates/18a3f2/now"`)
	h.answers["POST /v1/updates/18a3f2/skip"] = u
	confirms(t, h, "/updates/18a3f2/now", "without waiting", `skip {"window":true}`)
	u.WaitsFor = api.WaitsForSoak
	contains(t, ask(h, "/updates").Body.String(), `href="/updates/18a3f2/skip-soak"`)
	confirms(t, h, "/updates/18a3f2/skip-soak", "no longer watched", `skip {"soak":true}`)

	h.answers["POST /v1/updates"] = &api.Update{Hosts: planned}
	const page = "/releases/kubernetes-ceph:2.2.0/start"
	confirms(t, h, page+"?canary=1&soak=2h&now=yes", "worker-0, a canary, starts at about",
		`"now":true,"canary":1,"soakSeconds":7200`)
	contains(t, ask(h, page+"?soak=long").Body.String(), "a soak such as 30m")
}

func TestStaging(t *testing.T) {
	h := healthy()
	hosts := h.answers["GET /v1/hosts"].(*api.List[*api.Host]).Items
	order := &api.StageOrder{ID: "1", Name: "kubernetes-ceph", Version: "2.2.0"}
	hosts[0].Software.Stage = order
	hosts[1].Software.Stage = order
	hosts[1].Software.Staged = &api.StageStatus{ID: "1", Progress: 40}
	contains(t, ask(h, "/updates").Body.String(), "downloading, 40 %", `href="/staging/discard"`)
	h.answers["POST /v1/staging"] = api.StagingOf(hosts)
	h.answers["DELETE /v1/staging"] = api.StagingOf(hosts)
	confirms(t, h, "/releases/kubernetes-ceph:2.2.0/stage", "downloads and verifies", `"version":"2.2.0"`)
	confirms(t, h, "/staging/discard", "copy of kubernetes-ceph 2.2.0", "DELETE /v1/staging")
}
