package host

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestUnplannedRestarts: of all restarts, those count that nobody asked for, and the last three are remembered.
func TestUnplannedRestarts(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(h *api.Host, r *api.Report)
		want   int
	}{
		{"the machine restarts by itself", func(*api.Host, *api.Report) {}, 1},
		{"it does not restart", func(_ *api.Host, r *api.Report) { r.BootID = "b1" }, 0},
		{"somebody asked for it", func(h *api.Host, _ *api.Report) { h.Restart = &api.Restart{ID: "r"} }, 0},
		{"somebody works on it", func(h *api.Host, _ *api.Report) { h.Administrative = api.Locked }, 0},
		{"it tries a release", func(_ *api.Host, r *api.Report) { r.Software.Trial = true }, 0},
		{"it returns from a trial", func(h *api.Host, _ *api.Report) { h.Software.Phase = "trial" }, 0},
		{"it joins", func(h *api.Host, _ *api.Report) { h.Phase = api.Installed }, 0},
	} {
		h := joined()
		r := &api.Report{
			Phase:      api.InService,
			HostReport: api.HostReport{Healthy: true, BootID: "b2", Origin: "disk"},
		}
		test.change(h, r)
		if next := applyReport(h, r, noon); next != nil {
			h = next
		}
		if len(h.Boots) != test.want {
			t.Errorf("%s: %d restarts count, want %d", test.name, len(h.Boots), test.want)
		}
	}
	h := joined()
	for n, boot := range []string{"b2", "b3", "b4", "b5"} {
		h = applyReport(h, &api.Report{
			Phase:      api.InService,
			HostReport: api.HostReport{BootID: boot},
		}, noon.Add(time.Duration(n)*time.Minute))
	}
	if len(h.Boots) != 3 || !h.Boots[0].Equal(noon.Add(time.Minute)) {
		t.Errorf("of four restarts, %v are remembered; want the last three", h.Boots)
	}
}
