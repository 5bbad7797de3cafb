package console

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestRepairOfVolume(t *testing.T) {
	const path = "/volumes/kubernetes/pvc-1/repair"
	h := broken()
	h.answers["POST /v1"+path] = &api.VolumeRepair{}
	h.answers["GET /v1/alarms/v"] = &api.Alarm{ID: "v", State: api.Active, Condition: api.Condition{
		Kind: "volume-damaged", Entity: "host/h/filesystem/kubernetes/pvc-1", Severity: api.Major,
	}}
	if page := ask(h, "/alarms/v").Body.String(); !strings.Contains(page, `href="`+path) {
		t.Errorf("the alarm has no button: %s", page)
	}
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(ask(h, path).Body.String())
	next := press(h, path, url.Values{"seal": seal[1:]}).Header().Get("Location")
	if page := ask(h, next).Body.String(); !strings.Contains(page, "kubernetes/pvc-1: done") {
		t.Errorf("%s is %s", next, page)
	}
}
