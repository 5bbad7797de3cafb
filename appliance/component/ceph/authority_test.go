package ceph_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

// TestAuthority makes secrets once and gives each requester the keys of their own.
func TestAuthority(t *testing.T) {
	have := component.Secrets{}
	site := &api.Site{Name: "edge", Controllers: []string{"https://10.77.0.2:7443"}}
	a := ceph.Authority{Signer: componenttest.NewSigner(t)}
	for _, want := range []bool{true, false} {
		if added, err := a.EnsureSecrets(have, site, time.Now()); added != want || err != nil {
			t.Errorf("added %v, %v", added, err)
		}
	}
	wants := cephtest.WithDisks(spec.CephDisk{Path: "/dev/a"})
	not := &spec.Config{}
	theirs := cephtest.WithDisks(spec.CephDisk{Path: "/dev/a", Host: "one"})
	objects := &spec.Config{
		Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{Files: true, Objects: true}}},
	}
	pods := &spec.Config{
		Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{}, Kubernetes: &spec.Kubernetes{}}},
	}
	machines := &spec.Config{
		Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{}, OpenStack: &spec.OpenStack{}}},
	}
	for name, test := range map[string]struct {
		by   component.Requester
		want string // names of secrets, or of the problem
	}{
		"controller": {component.Requester{Host: &api.Host{ID: "id-one", Name: "one", Personality: "controller"}, Config: wants}, "client.admin client.bootstrap-osd client.cinder client.files client.glance client.kubernetes client.reader client.rgw.one client.volumes disks fsid mds.one mgr.one mon. osds"},
		"worker": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: wants},
			"client.bootstrap-osd disks fsid osds",
		},
		"further controller without a monitor": {
			component.Requester{Host: &api.Host{ID: "id-two", Name: "two", Personality: "controller"}, Config: theirs},
			"client.admin client.bootstrap-osd client.cinder client.files client.glance client.kubernetes client.reader " +
				"client.rgw.two client.volumes disks fsid mds.two mgr.two osds",
		},
		"controller without a role": {
			component.Requester{Host: &api.Host{ID: "id-four", Name: "four", Personality: "controller"},
				Config: theirs},
			"fsid",
		},
		"witness with a monitor": {
			component.Requester{Host: &api.Host{ID: "id-three", Name: "three", Personality: "witness"}, Config: theirs},
			"client.bootstrap-osd disks fsid mon. osds",
		},
		"node": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: pods},
			"client.kubernetes fsid",
		},
		"hypervisor": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: machines},
			"client.cinder fsid",
		},
		"worker without disks": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: theirs}, "fsid",
		},
		"another": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: not}, "denied",
		},
		"administrator": {
			component.Requester{Role: "admin", Account: &api.Account{User: "ann-1"}, Config: wants},
			"client.operator.ann-1 fsid",
		},
		"operator of objects": {
			component.Requester{Role: "operator", Account: &api.Account{User: "bob-1"}, Config: objects},
			"client.operator.bob-1 fsid objects.access objects.endpoint objects.secret",
		},
		"reader of objects": {
			component.Requester{Role: "reader", Account: &api.Account{User: "cem-1"}, Config: objects},
			"client.operator.cem-1 fsid",
		},
		"worker of objects": {
			component.Requester{Host: &api.Host{Name: "two", Personality: "worker"}, Config: objects}, "fsid",
		},
	} {
		p := cephtest.PlacedOn("id-one")()
		p.Managers = append(p.Managers, api.Instance{Host: "id-two", Address: "10.77.0.3", State: api.Joined})
		p.Monitors = append(p.Monitors, api.Instance{Host: "id-three", Address: "10.77.0.4", State: api.Joining},
			api.Instance{Host: "id-two", Address: "10.77.0.3", State: api.Leaving})
		test.by.Site = site
		test.by.Placement = p
		out, err := a.Issue(have, test.by, &api.CredentialRequest{Schema: 1}, time.Now())
		if err != nil {
			if test.want != "denied" || !api.Denied.In(err) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		names := slices.Sorted(maps.Keys(out.Secrets))
		if test.by.Host != nil && p.Managers.Has(test.by.Host.ID) { // no other requester gets these
			names = slices.DeleteFunc(names, func(name string) bool {
				return name == cephx.AccountKeys || strings.HasSuffix(name, cephx.RetiredSuffix)
			})
		}
		if got := strings.Join(names, " "); got != test.want ||
			out.Address != "[v2:10.77.0.2:3300/0,v1:10.77.0.2:6789/0],[v2:10.77.0.4:3300/0,v1:10.77.0.4:6789/0]" {
			t.Errorf("%s: got %s at %s", name, got, out.Address)
		}
		if test.by.Host == nil {
			got, err := access.NewCeph(out, "/x")
			if err != nil || !strings.Contains(got.Files["ceph.conf"], string(have[cephx.SecretFSID])) ||
				!strings.Contains(got.Files["ceph."+got.User+".keyring"], "["+got.User+"]\n\tkey = AQAAAA") {
				t.Fatalf("%s: got %+v, %v", name, got, err)
			}
			for _, line := range []string{"AWS_ENDPOINT_URL='https://10.77.0.2:7480'", "AWS_CA_BUNDLE='/x/ca.crt'",
				"AWS_SECRET_ACCESS_KEY='" + string(out.Secrets[cephx.SecretSecret]) + "'"} {
				if strings.Contains(got.Files["s3.env"], line) != strings.Contains(test.want, "objects") {
					t.Errorf("%s: got %s", name, got.Files["s3.env"])
				}
			}
		}
		isSeed := func(value []byte) bool { return slices.Equal(value, have[cephx.SecretSeed]) }
		if slices.ContainsFunc(slices.Collect(maps.Values(out.Secrets)), isSeed) {
			t.Errorf("%s gets the seed", name)
		}
	}
	if _, err := access.NewCeph(&api.Credentials{}, "/x"); err == nil {
		t.Error("access from nothing")
	}
}

// TestDiskKeys gives each host a key of its own for its encrypted disks, and the same when it is installed anew.
func TestDiskKeys(t *testing.T) {
	have := component.Secrets{cephx.SecretSeed: []byte("seed")}
	site := &api.Site{Name: "edge", Controllers: []string{"https://10.77.0.2:7443"}}
	key := func(id, name string) string {
		by := component.Requester{Site: site, Host: &api.Host{ID: id, Name: name, Personality: "worker"},
			Config: cephtest.WithDisks(spec.CephDisk{Path: "/dev/a"}), Placement: cephtest.PlacedOn("id-one")()}
		out, err := ceph.Authority{}.Issue(have, by, &api.CredentialRequest{Schema: 1}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return string(out.Secrets[cephx.DiskKey])
	}
	if one := key("1", "one"); one == key("2", "two") || one != key("3", "one") {
		t.Errorf("got %x for one, %x for two, and %x for another one", one, key("2", "two"), key("3", "one"))
	}
}

// TestCertificate gives the gateway's certificate to the controller of a site that has a gateway, and to nobody else.
func TestCertificate(t *testing.T) {
	have := component.Secrets{cephx.SecretSeed: []byte("seed")}
	site := &api.Site{Name: "edge", Controllers: []string{"https://10.77.0.2:7443"}}
	a := ceph.Authority{Signer: componenttest.NewSigner(t)}
	_, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	one := &api.Host{ID: "id-one", Name: "one", Personality: "controller"}
	two := &api.Host{Name: "two", Personality: "worker"}
	objects := &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{Objects: true}}}}
	blocks := &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{}}}}
	for name, test := range map[string]struct {
		by      component.Requester
		name    string
		request string
		kind    api.Kind // empty: it gets one
	}{
		"controller":           {component.Requester{Host: one, Config: objects}, "gateway", request, ""},
		"under another name":   {component.Requester{Host: one, Config: objects}, "monitor", request, api.Denied},
		"nonsense":             {component.Requester{Host: one, Config: objects}, "gateway", "x", api.Invalid},
		"site without gateway": {component.Requester{Host: one, Config: blocks}, "gateway", request, api.Denied},
		"worker":               {component.Requester{Host: two, Config: objects}, "gateway", request, api.Denied},
		"administrator": {
			component.Requester{Role: "admin", Account: &api.Account{}, Config: objects},
			"gateway", request, api.Denied,
		},
	} {
		test.by.Site = site
		test.by.Placement = cephtest.PlacedOn("id-one")()
		out, err := a.Issue(have, test.by, &api.CredentialRequest{Schema: 1,
			Requests: map[string]string{test.name: test.request}}, time.Now())
		if test.kind != "" && !test.kind.In(err) || test.kind == "" && (err != nil ||
			!strings.Contains(out.Certificates["gateway"], "BEGIN CERTIFICATE")) {
			t.Errorf("%s: got %+v, %v", name, out, err)
		}
	}
}

// TestMonitorKey changes with each rebuild.
func TestMonitorKey(t *testing.T) {
	p := cephtest.MonitorsOn("one")
	seen := map[string]bool{}
	for p.Generation = 0; p.Generation < 3; p.Generation++ {
		by := component.Requester{Host: &api.Host{ID: "id-one", Name: "one"}, Config: cephtest.ThreeDisks(),
			Placement: p}
		out, err := ceph.Authority{}.Issue(component.Secrets{cephx.SecretSeed: []byte("seed")}, by,
			&api.CredentialRequest{}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		key := string(out.Secrets[plan.RolesOf(p, "id-one").MonitorKey])
		if key == "" || seen[key] {
			t.Errorf("generation %d has key %q", p.Generation, key)
		}
		seen[key] = true
	}
}
