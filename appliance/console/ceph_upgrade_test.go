package console

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestUpgradeOfCephWarnsFirst(t *testing.T) {
	const path = "/services/ceph/upgrade"
	h := broken()
	h.answers["POST /v1/ceph/upgrade"] = &api.CephVersion{Series: "20"}
	page := ask(h, path).Body.String()
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if seal == nil || !strings.Contains(page, "Ceph 20 converts the data") {
		t.Fatalf("the page is %s", page)
	}
	for _, typed := range []string{"", h.answers["GET /v1/site"].(*api.Site).Name} {
		press(h, path, url.Values{"seal": seal[1:], "typed": {typed}})
		if slices.Contains(h.calls, `POST /v1/ceph/upgrade {"schema":1}`) != (typed != "") {
			t.Errorf("after typing %q, the calls are %q", typed, h.calls)
		}
	}
}

func TestUpdateToNewCephWarnsFirst(t *testing.T) {
	const path = "/releases/ceph:2.0.0/start"
	h := broken()
	h.answers["POST /v1/updates"] = &api.Update{UpgradesCeph: true, Notes: []string{"a step without return"}}
	page := ask(h, path).Body.String()
	if !strings.Contains(page, "step without return") || strings.Contains(page, `<button class="main">`) ||
		!strings.Contains(page, "?no-way-back=yes") {
		t.Fatalf("the page is %s", page)
	}
	page = ask(h, path+"?no-way-back=yes").Body.String()
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	press(h, path+"?no-way-back=yes", url.Values{"seal": seal[1:]})
	if !slices.ContainsFunc(h.calls, func(c string) bool {
		return strings.Contains(c, `"noWayBack":true`) && !strings.Contains(c, "dryRun")
	}) {
		t.Errorf("the calls are %q", h.calls)
	}
}
