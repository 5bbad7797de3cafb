package hypervisor

import (
	"context"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
)

// staleUnits is a machine whose units are in a state, and started before all their files were written.
type staleUnits struct {
	deployment.Machine
	state string
}

func (m staleUnits) UnitState(context.Context, string) (string, error) { return m.state, nil }
func (staleUnits) StartUnit(context.Context, string) error             { return nil }
func (staleUnits) UnitStarted(context.Context, string) (time.Time, error) {
	return time.Unix(1, 0), nil
}

func domainWithJob(job string) component.File {
	return component.File{Path: guestsDir + "/a.xml", Mode: 0o600, Text: `<domstatus state="running"><job async="` +
		job + `"/><domain><name>a</name><uuid>web</uuid></domain></domstatus>`}
}

// staleHypervisor returns a host with an outdated libvirtd, and the VM "web".
func staleHypervisor(t *testing.T, state string, guest component.File) (*novatest.Cloud, *Agent, *reconciler) {
	n := novatest.New()
	h := &Agent{RunsWorkloads: true, Placed: openstacktest.Placed}
	n.Attach(t, &h.Part, "a")
	n.Servers = []nova.Server{novatest.VM("web", 1)}
	r, _, err := h.logIn(t.Context(), openstacktest.Controller().Config)
	if err != nil {
		t.Fatal(err)
	}
	h.Machine = staleUnits{n, state}
	p := someHypervisor()
	r.Deploy(p)
	for _, f := range append(p.Files(), guest) {
		if err := f.Write(h.Root); err != nil {
			t.Fatal(err)
		}
	}
	return n, h, r
}

// TestLibvirtRestartWaits restarts an outdated libvirtd beside running VMs. It waits for one that starts or migrates,
// reports that once, and gives up at the deadline.
func TestLibvirtRestartWaits(t *testing.T) {
	hooked := component.File{Path: startingDir + "/a", Mode: 0o600, Text: "web"}
	for name, test := range map[string]struct {
		state, task string
		guest       component.File
		waits       bool
	}{
		"running":            {"active", "", domainWithJob("none"), false},
		"a backup":           {"active", "", domainWithJob("backup"), false},
		"an upload":          {"active", "image_uploading", domainWithJob("none"), false},
		"leaving":            {"active", "", domainWithJob(jobOutgoing), true},
		"arriving":           {"active", "", domainWithJob(jobIncoming), true},
		"past the hook":      {"active", "", hooked, true},
		"QEMU starts":        {"active", "", domainWithJob(jobStart), true},
		"awaiting its ports": {"active", "spawning", domainWithJob("none"), true},
		"libvirtd is down":   {"failed", "", domainWithJob(jobOutgoing), false},
	} {
		n, h, r := staleHypervisor(t, test.state, test.guest)
		n.Servers[0].Task = test.task
		events := 0
		h.Notify = func(context.Context, api.Notice) error { events++; return nil }
		for range 2 {
			if err := h.libvirtStep(r).Check(t.Context()); (err == nil) != test.waits || (events == 1) != test.waits {
				t.Errorf("%s: got %v and %d events", name, err, events)
			}
			n.Now = n.Now.Add(libvirtWait * 2 / 3)
		}
		if h.libvirtStep(r).Check(t.Context()) == nil {
			t.Errorf("%s: it waits beyond the deadline", name)
		}
	}
}

// TestNovaReconnects makes nova call libvirt once after each restart.
func TestNovaReconnects(t *testing.T) {
	n, h, r := staleHypervisor(t, "active", domainWithJob("none"))
	reconnect := h.reconnectStep(r).Check
	for _, do := range []func(context.Context) error{reconnect, h.libvirtStep(r).Apply, reconnect, reconnect} {
		if err := do(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(n.Actions, []string{"diagnostics web"}) {
		t.Errorf("got %q", n.Actions)
	}
}
