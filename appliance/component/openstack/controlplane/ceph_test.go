package controlplane

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
	"roost/images"
)

// withCeph is a controller whose site has Ceph, and what it asked of it.
func withCeph(t *testing.T, keys openstacktest.Keys) (h *Agent, config *spec.Config, m *openstacktest.Machine) {
	config = openstacktest.Controller().Config
	m = &openstacktest.Machine{Running: map[string]time.Time{}}
	config.Ceph = &spec.Ceph{}
	h = &Agent{Placed: openstacktest.Placed,
		Part: deployment.Part{Root: t.TempDir(), Machine: m, Keys: keys, Node: "controller-0",
			Now: time.Now, Image: []images.Component{{Name: deployment.CephPart}},
			JoinCeph: func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
				return &api.Credentials{Address: "[v2:10.0.0.2:3300/0,v1:10.0.0.2:6789/0]", Secrets: map[string][]byte{
					"fsid": []byte("6f7c"), "client.cinder": []byte("cinder's"), "client.glance": []byte("glance's"),
					"client.admin": []byte("the administrator's")}}, nil
			}}}
	return h, config, m
}

// TestUsesCeph checks that images and volumes are in Ceph only if the site runs it and the release has the clients.
func TestUsesCeph(t *testing.T) {
	h, config, _ := withCeph(t, openstacktest.Keys{})
	for name, test := range map[string]struct {
		change func()
		want   bool
	}{
		"both":             {func() {}, true},
		"an older release": {func() { h.Image = nil }, false},
		"no Ceph": {func() {
			h.Image = []images.Component{{Name: deployment.CephPart}}
			config.Ceph = nil
		}, false},
	} {
		h, config, _ = withCeph(t, openstacktest.Keys{})
		test.change()
		list := openstacktest.StepNames(h.Steps(config))
		if slices.Contains(list, "Ceph access") != test.want || slices.Contains(list, "volumes") != test.want ||
			slices.Contains(list, "images in Ceph") != test.want {
			t.Errorf("%s: steps %q", name, list)
		}
	}
}

// TestCephAccess keeps of Ceph what services need and no more, and writes it where each finds its own.
func TestCephAccess(t *testing.T) {
	keys := openstacktest.Keys{}
	h, config, _ := withCeph(t, keys)
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	have := component.Secrets{}
	if _, err := a.EnsureSecrets(have, openstacktest.Site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	h.Join = func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
		return a.Issue(have, openstacktest.Controller(), &join, time.Now())
	}
	steps := h.Steps(config)
	if got := openstacktest.StepNames(steps)[:3]; !slices.Equal(got, []string{"keys", "Ceph access", "settings"}) {
		t.Fatalf("got %q", got)
	}
	for _, step := range steps[:3] {
		if err := step.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := step.Check(t.Context()); err != nil {
			t.Errorf("%s: %v", step.Name, err)
		}
	}
	const stored = `{"address":"[v2:10.0.0.2:3300/0,v1:10.0.0.2:6789/0]","fsid":"6f7c",` +
		`"keys":{"cinder":"cinder's","glance":"glance's"}}`
	if string(keys[deployment.CephFile]) != stored {
		t.Errorf("keeps %s", keys[deployment.CephFile])
	}
	for path, want := range map[string]string{
		deployment.CephConf:                    "[client.cinder]\nkeyring = /run/credentials/openstack-cinder-volume.service/cinder.keyring\n",
		deployment.CephKeyring("glance"):       "[client.glance]\n\tkey = glance's\n",
		deployment.RunDir + "/glance-api.conf": "enabled_backends = local:file,ceph:rbd\n",
		deployment.RunDir + "/cinder.conf":     "rbd_secret_uuid = 6f7c\n",
		deployment.UnitDir + "/" + unitVolume:  "LoadCredential=cinder.keyring:/" + deployment.CephKeyring("cinder"),
	} {
		text, err := os.ReadFile(filepath.Join(h.Root, path))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s, %v: %s", path, err, text)
		}
	}
	h.JoinCeph = func(context.Context, api.CredentialRequest) (*api.Credentials, error) {
		return &api.Credentials{Address: "x", Secrets: map[string][]byte{"fsid": []byte("6f7c")}}, nil
	}
	if err := steps[1].Apply(t.Context()); err == nil {
		t.Error("is content without a key")
	}
	if err := h.Steps(config)[1].Check(t.Context()); err != nil {
		t.Errorf("what was there is lost: %v", err)
	}
	// And Ceph goes from the site.
	config.Ceph = nil
	r := &reconciler{Reconciler: deployment.Reconciler{Part: &h.Part}, controller: h}
	stop := r.volumeLane()[0]
	if stop.Check(t.Context()) == nil {
		t.Error("cinder-volume is not there")
	}
	if err := stop.Apply(t.Context()); err != nil {
		t.Error(err)
	}
	if err := stop.Check(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestDear asks again what held a minute ago, or of another plan; one step does not make another forgotten.
func TestDear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, m := withCeph(t, openstacktest.Keys{})
		look := func(p deployment.Plan) {
			t.Helper()
			r := &reconciler{Reconciler: deployment.Reconciler{Part: &h.Part, Plan: p}, controller: h}
			for _, user := range deployment.PoolUsers() {
				if err := r.PoolStep(user).Check(t.Context()); err != nil {
					t.Error(err)
				}
			}
		}
		for _, want := range []int{2, 2} {
			look(deployment.Plan{})
			if len(m.Ran) != want {
				t.Errorf("asked %q", m.Ran)
			}
		}
		look(deployment.Plan{Address: "10.0.0.3"})
		if len(m.Ran) != 4 {
			t.Errorf("of another plan asked %q", m.Ran)
		}
		time.Sleep(time.Minute)
		look(deployment.Plan{Address: "10.0.0.3"})
		if len(m.Ran) != 6 {
			t.Errorf("a minute later asked %q", m.Ran)
		}
		m.Broken = "rados"
		time.Sleep(time.Minute)
		r := &reconciler{Reconciler: deployment.Reconciler{Part: &h.Part}, controller: h}
		if err := r.PoolStep("glance").Check(t.Context()); err == nil ||
			!strings.Contains(err.Error(), "cannot write to Ceph pool glance") {
			t.Errorf("got %v", err)
		}
	})
}
