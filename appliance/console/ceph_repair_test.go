package console

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestRepairCeph(t *testing.T) {
	const path, call = "/services/ceph/repair", "POST /v1/ceph/repair"
	h := broken()
	h.answers[call] = &api.CephRepair{}
	page := ask(h, path).Body.String()
	found := regexp.MustCompile(`(?s)name="seal" value="(\w+)".*recreate-osd.*type ([^<]+)<`).FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("the page is %s", page)
	}
	form := url.Values{"seal": found[1:2], "repair": {api.RecreateOSD}, "host": {"storage-0"}, "osd": {"osd.3"}}
	press(h, path, form)
	if strings.Contains(fmt.Sprint(h.calls), call) {
		t.Errorf("without the typed name, the calls are %q", h.calls)
	}
	form.Set("typed", found[2])
	if w := press(h, path, form); w.Code != http.StatusSeeOther || !strings.Contains(fmt.Sprint(h.calls), "osd.3") {
		t.Errorf("status %d after the calls %q", w.Code, h.calls)
	}
}
