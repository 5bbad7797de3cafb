package vm

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestNamesakesOfAnotherProject checks that names and properties select no object of another project.
func TestNamesakesOfAnotherProject(t *testing.T) {
	s := newSite(t, true)
	s.resources["networks"] = append(s.resources["networks"], object{
		"id": "theirs", "name": "lan", "shared": true, "project_id": "another",
		"provider:network_type": "vlan", "provider:segmentation_id": 20,
	})
	for _, owner := range []string{"another", "p"} {
		s.resources["images"] = append(s.resources["images"], object{
			"id": owner, "owner": owner, "name": "web@old", "roost_snapshot": "old", "roost_snapshot_of": "vm",
		})
		s.resources["ports"] = append(s.resources["ports"], object{"id": owner, "project_id": owner, "device_id": "vm"})
	}
	session, err := s.config.SignIn(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	c := &client{site: session}

	snapshots, err := c.snapshots(t.Context(), &server{ID: "vm"})
	if err != nil || len(snapshots) != 1 || snapshots[0].ID != "p" {
		t.Errorf("snapshots: %v, %v", snapshots, err)
	}
	nics, err := s.nics(t.Context(), c, "device_id=vm")
	if err != nil || len(nics["vm"]) != 1 || nics["vm"][0].ID != "p" {
		t.Errorf("NICs: %v, %v", nics, err)
	}
	for _, test := range []struct {
		in   api.VMNICRequest
		want string
	}{
		{api.VMNICRequest{}, "n"},
		{api.VMNICRequest{Network: "lan"}, ""},
		{api.VMNICRequest{VLAN: 20}, ""},
		{api.VMNICRequest{Network: "theirs"}, "theirs"},
	} {
		n, err := c.findNetwork(t.Context(), &test.in)
		if (err != nil) != (test.want == "") || err == nil && n.ID != test.want {
			t.Errorf("%+v selects %+v: %v", test.in, n, err)
		}
	}
}

// TestRestoreNamesSharedNetwork is at another site, where only another project has a network with the saved name.
func TestRestoreNamesSharedNetwork(t *testing.T) {
	s := newSite(t, true)
	s.resources["networks"] = append(s.resources["networks"], object{
		"id": "theirs", "name": "lan", "shared": true, "project_id": "another",
	})
	in := restorationOf(`{"ports": [{"network_id": "elsewhere"}], "names": {"elsewhere": "lan"}}`, "")
	err := s.tryRestore(in)
	problem, ok := errors.AsType[*api.Problem](err)
	if !ok || !strings.Contains(problem.Detail, "project another shares") ||
		!strings.HasSuffix(problem.Hint, "--network theirs") {
		t.Errorf("got %#v", err)
	}
}
