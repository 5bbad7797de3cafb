package vm

import (
	"testing"

	"roost/appliance/api"
)

// TestUnreleasedDevices fails a creation once it has a server, whose port and volumes nova then does not release.
func TestUnreleasedDevices(t *testing.T) {
	for name, deletesPort := range map[string]bool{"port remains bound": false, "nova deletes the port": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, true)
			s.releasesNothing = true
			empty, failed := s.inventory(), false
			s.onChange(func(int) bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				if failed || len(s.resources["servers"]) < 2 {
					return false
				}
				if failed = true; deletesPort {
					s.drop("ports", func(p object) bool { return p["name"] == "web" })
					s.resources["floatingips"][1]["port_id"] = nil
				}
				return true
			})
			op := s.await(s.Create(t.Context(), alice, &api.VMRequest{Name: "web", ISOs: []string{"setup"}}))
			if op.Error != "nova: It broke" || s.inventory() != empty {
				t.Errorf("%+v leaves %s", op, s.inventory())
			}
		})
	}
}
