package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestInstallationStep(t *testing.T) {
	for want, set := range map[string]func(*api.Host){
		"w: approved (enrolling)": func(h *api.Host) {
			h.Phase = api.Approved
			h.Reason = "enrolling"
		},
		"w: installing to vda": func(h *api.Host) { h.Reason = "installing to vda" },
		"w: installing, offline (lost)": func(h *api.Host) {
			h.Availability = api.Offline
			h.Reason = "lost"
		},
		"w: in-service, available": func(h *api.Host) {
			h.Phase = api.InService
			h.Availability = api.Available
		},
	} {
		h := &api.Host{Name: "w"}
		h.Phase = api.Installing
		h.Availability = api.Online
		set(h)
		if got := installationStep(h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWaitForInstalledHostIsExplained(t *testing.T) {
	for availability, want := range map[api.State]bool{
		api.Degraded: true, api.Failed: true, api.Available: false, api.Offline: false,
	} {
		h := &api.Host{Name: "w", Phase: api.InService}
		h.Availability = availability
		if got := describeWait(h); strings.Contains(got, "waits until it is available") != want {
			t.Errorf("%s: got %q", availability, got)
		}
	}
}
