package hypervisor

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestSourceFailsAtTheEndOfAMigration leaves the VM on the target, while nova has it on the source.
func TestSourceFailsAtTheEndOfAMigration(t *testing.T) {
	n := novatest.New()
	source := &Agent{}
	target := &Agent{}
	c := openstacktest.Controller().Config
	n.Attach(t, &source.Part, "a")
	n.Attach(t, &target.Part, "b")
	source.Join = func(context.Context, api.CredentialRequest) (*api.Credentials, error) { return nil, nil }
	c.Ceph = &spec.Ceph{}
	n.Servers = []nova.Server{novatest.VM("web", 1)}
	n.Disks["web_disk"] = 1
	n.Servers[0].Task = "migrating"
	runGuest(t, &target.Part, "web", "network")
	from, _, _ := source.logIn(t.Context(), c)
	target.Notify = func(context.Context, api.Notice) error { return nil }
	if err := from.admission(t.Context()); err == nil {
		t.Error("the source starts the VM a second time")
	}
	for _, stage := range []string{"up", "evacuating", "down"} {
		n.Service.State = stage
		n.Evacuating = nil
		if stage == "evacuating" {
			n.Service.State = "down"
			n.Evacuating = []string{"web"}
		}
		ran := len(n.Ran)
		err := target.compareWithNova(t.Context(), c)
		// The domain must be gone by the time that its disk is free, when the next evacuation may begin.
		removal := regexp.MustCompile(`undefine --keep-nvram web\n.*destroy web`)
		destroyed := removal.MatchString(strings.Join(n.Ran, "\n"))
		if err != errUnsettled || stage == "down" && !destroyed || stage != "down" && len(n.Ran) > ran {
			t.Errorf("the source is %s, and the target ran %v: %v", stage, n.Ran, err)
		}
	}
	n.Disks["web_disk"] = 0
	if err := from.admission(t.Context()); err != nil {
		t.Error(err)
	}
}
