package controlplane

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/durable"
)

// standbyHost is a second controller of a cloud that can fail over.
type standbyHost struct {
	*Agent
	t       *testing.T
	machine *openstacktest.Machine
	by      component.Requester
	active  bool // it has the group
	served  bool // the APIs respond at the site's address
}

func newStandbyHost(t *testing.T) *standbyHost {
	h := &standbyHost{t: t, machine: &openstacktest.Machine{Running: map[string]time.Time{}}, served: true,
		by: openstacktest.Controller()}
	h.by.Host = &api.Host{ID: "c1", Name: "controller-1", Personality: "controller"}
	h.by.Config.SiteAddresses = []string{"10.0.0.10/24"}
	h.by.Placement.AutoMemoryOverhead = true
	h.by.Placement.Cloud = &api.Cloud{Volume: api.Moved, Address: "10.0.0.10",
		Controllers: []string{"controller-0", "controller-1"}}
	authority := openstack.Authority{Signer: componenttest.NewSigner(t)}
	secrets := openstacktest.SiteSecrets(t, authority)
	root := t.TempDir()
	keys, err := durable.Open(filepath.Join(root, deployment.KeyDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	isActive := func() bool { return h.active }
	h.Agent = &Agent{Placed: isActive, HasGroup: isActive, RunsWorkloads: true, Part: deployment.Part{
		Root: root, Machine: h.machine, Keys: keys, Node: h.by.Host.Name, Now: time.Now, Dial: h.dial,
		Image:     []images.Component{{Name: deployment.ControllerPart}},
		Placement: func() *api.Placement { return h.by.Placement },
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			return authority.Issue(secrets, h.by, &join, time.Now())
		},
	}}
	return h
}

// dial connects to a server with the certificate of the APIs.
func (h *standbyHost) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	if !h.served {
		return nil, errors.New("connection refused")
	}
	dir := filepath.Join(h.Root, deployment.KeyDir)
	pair, err := tls.LoadX509KeyPair(dir+"/server.crt", dir+"/server.key")
	if err != nil {
		return nil, err
	}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	h.t.Cleanup(server.Close)
	return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
}

// reconcile runs the steps, except those of the active control plane that need its services. It returns the services
// that they have started.
func (h *standbyHost) reconcile() (started []string) {
	h.t.Helper()
	h.machine.Backdate(h.t, h.Root)
	before := maps.Clone(h.machine.Running)
	for _, step := range openstacktest.Flatten(h.Steps(h.by.Config)) {
		skipped := h.active && !strings.HasPrefix(step.Name, "start ") && step.Name != "keys" && step.Name != "settings"
		if skipped || step.Check(h.t.Context()) == nil {
			continue
		}
		if err := errors.Join(step.Apply(h.t.Context()), step.Check(h.t.Context())); err != nil {
			h.t.Fatalf("%s: %v", step.Name, err)
		}
	}
	for unit, since := range h.machine.Running {
		if !since.Equal(before[unit]) {
			started = append(started, strings.TrimSuffix(strings.TrimPrefix(unit, "openstack-"), ".service"))
		}
	}
	slices.Sort(started)
	return started
}

func (h *standbyHost) expect(event, started string, standby bool) {
	h.t.Helper()
	if got := strings.Join(h.reconcile(), " "); got != started {
		h.t.Errorf("%s: the host has started %q, want %q", event, got, started)
	}
	status := api.ServiceStatus{OpenStack: &api.OpenStackStatus{}}
	h.Report(h.by.Config, &status)
	if status.OpenStack.Standby != standby {
		h.t.Errorf("%s: the host reports %+v", event, status.OpenStack)
	}
	for unit := range h.machine.Running {
		if h.HasFile(holdFile(unit).Path) == h.active {
			h.t.Errorf("%s: %s is held: %v", event, unit, h.active)
		}
	}
}

const (
	statelessServices = "cache cinder cinder-scheduler horizon keystone neutron neutron-maintenance nova " +
		"nova-metadata nova-novncproxy nova-workers placement queue"
	movingServices = "cinder-upkeep database front glance nova-upkeep ovn-nb ovn-northd ovn-sb placement-upkeep " +
		"relay-server"
)

func TestStandbyTakesOver(t *testing.T) {
	h := newStandbyHost(t)
	h.served = false
	h.expect("no host serves", "", false)
	h.served = true
	h.expect("another host serves", statelessServices, true)
	h.served = false
	h.expect("that host is lost", "", true)
	h.active = true
	h.expect("it takes over", movingServices, false)

	h.active = false
	h.served = true
	for name := range strings.FieldsSeq(movingServices) { // a stop of the group that has spared the others
		delete(h.machine.Running, deployment.UnitOf(name))
	}
	h.expect("it has been active", statelessServices, true)
}

func TestStandbyFollowsSettings(t *testing.T) {
	h := newStandbyHost(t)
	h.reconcile()
	h.by.Config.DNS = []string{"10.0.0.53"}
	h.expect("a setting of neutron changes", "neutron neutron-maintenance", true)

	h.by.Config.DNS = nil
	h.active = true
	h.machine.Stopped = nil
	if started := h.reconcile(); !slices.Contains(started, "neutron") || slices.Contains(started, "nova") ||
		!slices.Contains(h.machine.Stopped, deployment.UnitOf("neutron")) {
		t.Errorf("a takeover with other settings has stopped %v, and started %v", h.machine.Stopped, started)
	}
}

func TestNoStandby(t *testing.T) {
	for name, change := range map[string]func(*api.Placement, *spec.Config){
		"it is not listed":          func(p *api.Placement, _ *spec.Config) { p.Cloud.Controllers = nil },
		"VMs have its memory":       func(p *api.Placement, _ *spec.Config) { p.AutoMemoryOverhead = false },
		"too little is withheld":    func(_ *api.Placement, c *spec.Config) { c.OpenStack.MemoryOverhead = "1GiB" },
		"OpenStack is switched off": func(_ *api.Placement, c *spec.Config) { c.OpenStack = nil },
	} {
		h := newStandbyHost(t)
		h.reconcile()
		change(h.by.Placement, h.by.Config)
		h.expect(name, "", false)
		if len(h.machine.Running) > 0 {
			t.Errorf("%s: the host runs %v", name, h.machine.Running)
		}
	}
}

// TestStandbyHasNoState checks that a service that could reach the volume, or that acts before it opens a database,
// needs the group.
func TestStandbyHasNoState(t *testing.T) {
	plan := deployment.FullPlan()
	plan.Volume = true
	for _, u := range (layout{plan}).Units() {
		text := u.Unit().File().Text
		needsGroup := strings.Contains(text, "Requisite="+unitGroup)
		acts := u.Oneshot || strings.Contains(text, deployment.VolumeDir+"/") || u.Exec[0] == "/bin/sh"
		if needsGroup == u.Standby || acts && !needsGroup || !strings.Contains(text, "Slice="+groupSlice) {
			t.Errorf("%s is\n%s", u.Name, text)
		}
	}
}
