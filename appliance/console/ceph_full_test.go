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

func TestRaiseFullRatio(t *testing.T) {
	const path, call = "/services/ceph/raise-full-ratio", "POST /v1/ceph/raise-full-ratio"
	h := broken()
	h.answers[call] = &api.RaisedFullRatio{}
	called := func() bool {
		return slices.ContainsFunc(h.calls, func(c string) bool { return strings.HasPrefix(c, call) })
	}
	page := ask(h, path).Body.String()
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if seal == nil || called() {
		t.Fatalf("the calls are %q, and the page is %s", h.calls, page)
	}
	if w := press(h, path, url.Values{"seal": seal[1:]}); w.Code != http.StatusSeeOther || !called() {
		t.Errorf("status %d after the calls %q", w.Code, h.calls)
	}
}
