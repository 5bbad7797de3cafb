package openstack

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
)

// fakeLibvirt has domains, which are given by their disks' serials.
type fakeLibvirt struct {
	*fakeNova
	root    string
	domains map[string]string
	erased  []string // domains whose UEFI variables were deleted
}

func (l *fakeLibvirt) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	if program != "virsh" {
		return l.fakeNova.Run(ctx, input, program, args...)
	}
	id, out := args[len(args)-1], ""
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
	n, h := newFakeNova(4, 4), &Compute{RunsWorkloads: true, Placed: placed}
	n.attach(t, &h.Host, "a")
	n.servers = []server{vm("same", 1), vm("arrived", 1), vm("attached", 1), vm("left", 1), vm("deleted", 1)}
	n.servers[1].Host, n.disks["left_disk"] = "b", 1
	l := &fakeLibvirt{fakeNova: n, root: h.Root,
		domains: map[string]string{"same": "", "arrived": "", "attached": "<serial>v</serial>", "created": ""}}
	for name := range l.domains {
		runGuest(t, &h.Host, name, "network")
	}
	h.Machine = l
	b := reconcilerOf(h, plan{node: "a", ceph: &cephAccess{}})
	c := &novaClient{Session: n.session}
	if err := b.followRestore(t.Context(), c); err == nil || !strings.Contains(err.Error(), "VM left") {
		t.Errorf("while another host runs one of its VMs: %v", err)
	}
	if running, _ := h.guests(); len(l.domains) != 1 || len(running) != 1 || running[0].id != "same" {
		t.Errorf("it has %v, and runs %v", l.domains, running)
	}
	if !slices.Equal(l.erased, []string{"created"}) {
		t.Errorf("it has deleted the UEFI variables of %v", l.erased)
	}
	n.disks["left_disk"] = 0
	if err := b.followRestore(t.Context(), c); err != nil {
		t.Error(err)
	}
}

func TestAdmissionAfterRestore(t *testing.T) {
	by := component.Requester{Host: &api.Host{}, Placement: &api.Placement{}}
	by.Placement.Databases.Restored = "2"
	if admit(by, "1") == nil || admit(by, "2") != nil {
		t.Error("the admission does not depend on the last restore")
	}
	if by.Placement.Databases.Restore.ID = "3"; admit(by, "2") == nil {
		t.Error("a host is admitted during a restore")
	}
}
