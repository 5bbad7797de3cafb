package controlplane

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/openstacktest"
)

func TestSchedulingOfDevices(t *testing.T) {
	const alias = `alias = {"name":"gpu","roost_device":"gpu"}` + "\n"
	control := deployment.Plan{Spec: new(openstacktest.ParseCloud(t, openstacktest.CloudWithDevices)).Defaults()}
	checkUnits(t, control)
	files := layout{&control}.Files()
	text := func(name string) string {
		return files[slices.IndexFunc(files, func(f component.File) bool { return filepath.Base(f.Path) == name })].Text
	}
	openstacktest.WantLines(t, text("nova.conf"), alias, ",PciPassthroughFilter,NUMATopologyFilter\n",
		"fallback_pcpu_query = true")
	openstacktest.WantLines(t, text("neutron.conf"), "mechanism_drivers = ovn,sriovnicswitch\n",
		"vhost_sock_dir = "+deployment.VhostDir)
	openstacktest.WantLines(t, text(unitRPC), "neutron-rpc-server")
}

// TestFlavorSpecs declares one flavor in several ways. An admin's own extra specs are no reason to replace it.
func TestFlavorSpecs(t *testing.T) {
	flavor := nova.Object{"id": "1", "name": "app", "vcpus": 1, "ram": 1024, "disk": 0,
		"extra_specs": nova.Object{"hw:cpu_policy": "dedicated"}}
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var body nova.Object
		_ = json.NewDecoder(r.Body).Decode(&body) // only a POST has one
		switch r.Method + " " + strings.TrimPrefix(r.URL.Path, "/v2.1/") {
		case "GET flavors/detail":
			body = nova.Object{"flavors": []nova.Object{flavor}}
		case "DELETE flavors/1":
			delete(flavor, "extra_specs")
			w.WriteHeader(http.StatusAccepted)
		case "POST flavors":
			body = nova.Object{"flavor": flavor}
		case "POST flavors/1/os-extra_specs":
			flavor["extra_specs"] = body["extra_specs"]
		}
		_ = json.NewEncoder(w).Encode(body) // the client reports it
	})
	for _, test := range []struct{ fields, want string }{
		{``, "map[hw:cpu_policy:dedicated]"},
		{`, "devices": {"qat": 2, "gpu": 1}, "hugePages": "1Gi"`, "map[hw:mem_page_size:1GB " +
			"pci_passthrough:alias:gpu:1,qat:2 roost:declared:hw:mem_page_size,pci_passthrough:alias]"},
		{`, "dedicated": true`, "map[hw:cpu_policy:dedicated roost:declared:hw:cpu_policy]"},
		{``, "<nil>"},
	} {
		declared := openstacktest.ParseCloud(t, `{"flavors": {"app": {"cpus": 1, "memory": 1024`+test.fields+`}}}`)
		for _, act := range []bool{true, false} {
			c := &configurator{Session: client, plan: deployment.Plan{Spec: declared, Address: "10.0.0.2"}, act: act}
			if err := c.flavors(t.Context()); err != nil || fmt.Sprint(flavor["extra_specs"]) != test.want {
				t.Errorf("%s: got %v, %v", test.fields, flavor["extra_specs"], err)
			}
		}
	}
}
