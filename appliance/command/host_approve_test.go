package command

import (
	"testing"

	"roost/appliance/api"
)

func TestInstallationStep(t *testing.T) {
	for want, set := range map[string]func(*api.Host){
		"w: approved (enrolling)":       func(h *api.Host) { h.Phase, h.Reason = api.Approved, "enrolling" },
		"w: installing to vda":          func(h *api.Host) { h.Reason = "installing to vda" },
		"w: installing, offline (lost)": func(h *api.Host) { h.Availability, h.Reason = api.Offline, "lost" },
		"w: in-service, available":      func(h *api.Host) { h.Phase, h.Availability = api.InService, api.Available },
	} {
		h := &api.Host{Name: "w"}
		h.Phase, h.Availability = api.Installing, api.Online
		set(h)
		if got := installationStep(h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
