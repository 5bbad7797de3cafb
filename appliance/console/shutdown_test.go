package console

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestSiteShutdownNeedsTheNameOfTheSite(t *testing.T) {
	h := broken()
	h.answers["POST /v1/site/shutdown"] = &api.SiteShutdown{
		Hosts: []api.ShutdownHost{{Name: "worker-0", Stage: api.PowerOffWorkers}},
	}
	page := ask(h, "/site/shutdown").Body.String()
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if seal == nil || !strings.Contains(page, "power off: worker-0") {
		t.Fatalf("the page is %s", page)
	}
	const call = `POST /v1/site/shutdown {"force":true}`
	for _, typed := range []string{"", "worker-0", h.answers["GET /v1/site"].(*api.Site).Name} {
		if slices.Contains(h.calls, call) {
			t.Fatal("the site shuts down without its name")
		}
		if w := press(h, "/site/shutdown", url.Values{"seal": seal[1:], "typed": {typed}}); w.Code >= 500 ||
			slices.Contains(h.calls, call) != (w.Code == http.StatusSeeOther) {
			t.Errorf("with %q: %d", typed, w.Code)
		}
	}
	if !slices.Contains(h.calls, call) {
		t.Errorf("the calls are %q", h.calls)
	}
}
