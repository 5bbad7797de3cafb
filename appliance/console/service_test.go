package console

import (
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestServices: the sentence about a service says what is so, whatever its parts and its alarms are.
func TestServices(t *testing.T) {
	about := func(change func(worker *api.Host)) *harbour {
		worker := machine("worker-0", "worker", 40)
		change(worker)
		return site([]*api.Host{machine("controller-0", "controller", 26), worker}, nil, nil)
	}
	failed := api.Component{Name: "ceph", State: api.Failed, Step: "disks", Done: 2, Steps: 9, Reason: "no such disk"}
	serves := failed
	serves.Serving = true
	off := func(by *api.Restart) *harbour {
		return about(func(w *api.Host) {
			w.Availability = api.Offline
			w.Restart = by
		})
	}
	for want, h := range map[string]*harbour{
		"Ceph is running on 2 hosts.":           about(func(*api.Host) {}),
		"Ceph is running, but not on worker-0.": about(func(w *api.Host) { w.Components[1] = failed }),
		"Ceph is running, and is starting on worker-0": about(func(w *api.Host) {
			w.Components[1].State = api.Starting
		}),
		"Ceph is running on 1 host.":            about(func(w *api.Host) { w.Components = w.Components[:1] }),
		"Step 3 of 9, disks: no such disk":      about(func(w *api.Host) { w.Components[1] = serves }),
		"offline":                               off(nil),
		"powered off":                           off(&api.Restart{Off: true, By: "operator/anna"}),
		"Ceph is running, but not on worker-1.": broken(),
		"Ceph has too few copies":               broken(),
		"another alarm":                         broken(),
		"roost ceph access harbour-ceph":        healthy(),
	} {
		if page := ask(h, "/services/ceph").Body.String(); !strings.Contains(page, want) {
			t.Errorf("there is no %q in %s", want, page)
		}
	}
	page := ask(off(&api.Restart{Off: true}), "/services/ceph").Body.String()
	if !strings.Contains(page, "Ceph is running on 1 host.") {
		t.Errorf("a host that was switched off is a fault: %s", page)
	}
	cloud := about(func(w *api.Host) { w.Components[0].Name = "openstack-controller" })
	if page := ask(cloud, "/services/openstack").Body.String(); !strings.Contains(
		page, `<a href="https://10.77.0.2/">`,
	) {
		t.Errorf("the dashboard is not in %s", page)
	}
	if w := ask(fresh(), "/services/ceph"); w.Code != http.StatusNotFound {
		t.Errorf("a service that no host runs: %d", w.Code)
	}
}
