package hypervisor

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
)

// fakeLibvirt has domains, which are given by their disks' serials.
type fakeLibvirt struct {
	*novatest.Cloud
	root    string
	domains map[string]string
	erased  []string // domains whose UEFI variables were deleted
}

func (l *fakeLibvirt) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	if program != "virsh" {
		return l.Cloud.Run(ctx, input, program, args...)
	}
	id := args[len(args)-1]
	out := ""
	switch args[3] {
	case "list":
		for id := range l.domains {
			out += id + "\n"
		}
	case "dumpxml":
		out = "<domain><devices><disk>" + l.domains[id] + "</disk></devices></domain>"
	case "shutdown":
		return nil, os.Remove(filepath.Join(l.root, guestsDir, id+".xml"))
	case "undefine":
		delete(l.domains, id)
		if slices.Contains(args, "--nvram") {
			l.erased = append(l.erased, id)
		}
	}
	return []byte(out), nil
}

func TestHypervisorFollowsRestore(t *testing.T) {
	n := novatest.New(4, 4)
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed}
	n.Attach(t, &h.Part, "a")
	n.Servers = []nova.Server{novatest.VM("same", 1), novatest.VM("arrived", 1), novatest.VM("attached", 1),
		novatest.VM("left", 1), novatest.VM("deleted", 1)}
	n.Servers[1].Host = "b"
	n.Disks["left_disk"] = 1
	l := &fakeLibvirt{Cloud: n, root: h.Root,
		domains: map[string]string{"same": "", "arrived": "", "attached": "<serial>v</serial>", "created": ""}}
	for name := range l.domains {
		runGuest(t, &h.Part, name, "network")
	}
	h.Machine = l
	r := reconcilerOf(h, deployment.Plan{NodeName: "a", Ceph: &deployment.CephAccess{}})
	c := &nova.Client{Session: n.Session}
	if err := r.followRestore(t.Context(), c); err == nil || !strings.Contains(err.Error(), "VM left") {
		t.Errorf("while another host runs one of its VMs: %v", err)
	}
	if running, _ := h.guests(); len(l.domains) != 1 || len(running) != 1 || running[0].id != "same" {
		t.Errorf("it has %v, and runs %v", l.domains, running)
	}
	if !slices.Equal(l.erased, []string{"created"}) {
		t.Errorf("it has deleted the UEFI variables of %v", l.erased)
	}
	n.Disks["left_disk"] = 0
	if err := r.followRestore(t.Context(), c); err != nil {
		t.Error(err)
	}
}
