package console

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func verification() *api.Verification {
	at := before(time.Hour)
	return &api.Verification{
		ID: "1", State: api.Done, By: "operator/ada", Started: at, Ended: at,
		Results: []api.CheckResult{
			{Name: "controller-0", Check: "fsync", Status: api.CheckPassed, Detail: "0.4 ms", Time: at},
			{
				Name: "controller-0", Check: "mtu", Status: api.CheckFailed, Detail: "1500 bytes", Time: at,
				Remedy: "Raise it.",
			},
		},
	}
}

func TestVerification(t *testing.T) {
	h := broken()
	h.answers["POST "+verificationCall] = verification()
	page := ask(h, press(h, "/verification/start", nil).Header().Get("Location")).Body.String()
	contains(t, page, "Check all hosts", "Raise it.", "0.4 ms")
	if strings.Index(page, "1500 bytes") > strings.Index(page, "0.4 ms") {
		t.Error("the failure is not the first result")
	}
	h.answers["GET "+verificationCall] = &api.Verification{}
	contains(t, ask(h, "/verification").Body.String(), "has not been verified")
	h.answers["GET "+verificationCall] = &api.Verification{
		ID: "2", State: api.Running, Step: "arming the host", Drill: &api.Drill{Name: "worker-0"},
	}
	contains(t, ask(h, "/verification").Body.String(), "a drill of worker-0", "In progress: arming the host")
}
