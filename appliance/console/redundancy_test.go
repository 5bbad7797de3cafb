package console

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

// withoutOneHost is the status of a site of three hosts, of which worker-1 is offline.
func withoutOneHost() *api.SiteServices {
	status := &api.SiteServices{
		Addresses: []string{"10.77.0.10"},
		Services: []api.Service{{
			Title: "Kubernetes API", Component: api.Kubernetes, State: api.Up, StopsWithout: []string{"controller-0"},
			Reason: "the control plane runs on one controller", Remedy: "Approve 2 more controllers",
			Next: "roost host approve HOST --personality controller --root-key FILE",
		}},
		Operations: []api.Operation{
			{Kind: "replicate", Subject: "volumes", Step: "move data", Progress: 40},
			{Kind: "retire-disk", Subject: "/dev/disk/by-id/nvme-SAMSUNG_MZQL23T8HCLS_S64HNE0T501", Step: "drain",
				Blocker: "the other disks are too small"},
		},
	}
	for _, title := range []string{"Data in Ceph", "S3"} {
		status.Services = append(status.Services, api.Service{
			Title: title, Component: api.Ceph, State: api.Degraded, StopsWithout: []string{"controller-0", "worker-0"},
			Reason: "worker-1 is offline", Remedy: "Power on worker-1", Next: "roost host forget worker-1",
		})
	}
	return status
}

func TestRedundancy(t *testing.T) {
	for address, texts := range map[string][]string{
		"/": {"The loss of one host can stop: Kubernetes API, Data in Ceph, S3.", "running, 40 %"},
		"/services": {
			"Stops without controller-0.", "Approve 2 more controllers.", "The other disks are too small.",
			"10.77.0.10",
		},
		"/services/ceph":      {"Stops without controller-0 or worker-0.", "<code>roost host forget worker-1</code>"},
		"/hosts/controller-0": {"monitor, manager (joining), OSDs"},
	} {
		h := broken()
		host := h.answers["GET /v1/hosts/controller-0"].(*api.Host)
		host.Roles = map[string]api.State{"ceph-monitor": api.Joined, "ceph-manager": api.Joining}
		host.Data = &api.DataStatus{OSDs: 1}
		page := ask(h, address).Body.String()
		for _, want := range texts {
			if !strings.Contains(page, want) {
				t.Errorf("%s has no %q: %s", address, want, page)
			}
		}
		if address == "/services/ceph" && strings.Contains(page, "Kubernetes API") {
			t.Errorf("the page of Ceph shows Kubernetes: %s", page)
		}
	}
}

func TestStoppedPartImpairsItsService(t *testing.T) {
	h := healthy()
	status := withoutOneHost()
	h.answers["GET /v1/site/services"] = status
	status.Services[2].State = api.Down
	if page := ask(h, "/services/ceph").Body.String(); !strings.Contains(page, "Down: S3.") {
		t.Errorf("the outage is not in %s", page)
	}
}

func TestDashboardFollowsThePlacement(t *testing.T) {
	controller := machine("controller-0", "controller", 26)
	controller.Components[0].Name = "openstack-controller"
	h := site([]*api.Host{controller}, nil, nil)
	placement := &api.Placement{OpenStack: api.Instances{{Address: "fd00::3"}}}
	h.answers["GET /v1/site/services"] = &api.SiteServices{Placement: placement}
	if page := ask(h, "/services/openstack").Body.String(); !strings.Contains(page, `href="https://[fd00::3]/"`) {
		t.Errorf("the dashboard is not in %s", page)
	}
}
