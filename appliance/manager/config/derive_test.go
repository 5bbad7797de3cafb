package config

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

var siteOfTests = spec.SiteConfig{
	Schema: 1,
	Shared: spec.Shared{
		DNS: []string{"10.0.0.53"},
		NTP: []string{"10.0.0.1"},
		Components: spec.Components{
			Kubernetes: &spec.Kubernetes{Kubelet: &spec.Kubelet{MaxPods: 60}},
			Ceph:       &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "/dev/vdb", Host: "c"}}},
		},
		Resources: spec.Resources{CPU: spec.CPUAllocation{Platform: "0-1"}},
	},
}

// TestDerive holds what a host has after its site's configuration changed, by what it had before.
func TestDerive(t *testing.T) {
	type change func(*spec.Config)
	for _, test := range []struct {
		name    string
		host    change                 // how the host differs from its site
		site    func(*spec.SiteConfig) // what changes on the site
		want    change                 // over the host of the new site
		own     string
		changes string
	}{
		{"nothing", func(*spec.Config) {}, func(*spec.SiteConfig) {}, func(*spec.Config) {}, "", ""},
		{
			"a host that follows", func(c *spec.Config) { c.PXE = "off" },
			func(s *spec.SiteConfig) {
				s.DNS = []string{"10.0.0.54"}
				s.NTP = nil
			},
			func(c *spec.Config) { c.PXE = "off" }, "", "dns ntp",
		},
		{
			"a value of its own", func(c *spec.Config) { c.DNS = []string{"10.9.9.9"} },
			func(s *spec.SiteConfig) {
				s.DNS = []string{"10.0.0.54"}
				s.NTP = []string{"10.0.0.2"}
			},
			func(c *spec.Config) { c.DNS = []string{"10.9.9.9"} }, "dns", "ntp",
		},
		{
			"none of its own", func(c *spec.Config) {
				c.NTP = nil
				c.Kubernetes = nil
			},
			func(s *spec.SiteConfig) {
				s.NTP = []string{"10.0.0.2"}
				s.Kubernetes.Domain = "edge.example"
			},
			func(c *spec.Config) {
				c.NTP = nil
				c.Kubernetes = nil
			}, "kubernetes ntp", "",
		},
		{
			"a part of a component", func(c *spec.Config) { c.Kubernetes.Kubelet.MaxPods = 30 },
			func(s *spec.SiteConfig) {
				s.Kubernetes.OIDC = &spec.OIDC{Issuer: "https://login.example", Client: "site"}
			},
			func(c *spec.Config) { c.Kubernetes.Kubelet.MaxPods = 30 },
			"kubernetes.kubelet.maxPods", "kubernetes.oidc",
		},
		{
			"a component that the site gives up", func(c *spec.Config) { c.Kubernetes.Kubelet.MaxPods = 30 },
			func(s *spec.SiteConfig) { s.Kubernetes = nil }, func(*spec.Config) {}, "", "kubernetes",
		},
		{
			"processors of its own", func(c *spec.Config) { c.CPU = spec.CPUAllocation{} },
			func(s *spec.SiteConfig) { s.CPU.Platform = "0-3" },
			func(c *spec.Config) { c.CPU = spec.CPUAllocation{} }, "processors", "",
		},
	} {
		from := clone(&siteOfTests)
		to := clone(&siteOfTests)
		have := clone(from.Host())
		have.Hostname = "w"
		test.host(have)
		test.site(to)
		want := clone(to.Host())
		want.Hostname = "w"
		test.want(want)

		patch := rebase(diff(toDocument(from), toDocument(have)), from, to)
		got, err := derive(to, patch, false)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", test.name, got, err, want)
			continue
		}
		if list := strings.Join(overriddenFields(patch, toDocument(to)), " "); list != test.own {
			t.Errorf("%s: the host has its own %q, want %q", test.name, list, test.own)
		}
		var fields []string
		for _, c := range changes(toDocument(have), toDocument(got)) {
			fields = append(fields, c.Field)
		}
		if list := strings.Join(fields, " "); list != test.changes {
			t.Errorf("%s: changes %q, want %q", test.name, list, test.changes)
		}
	}
}

func clone[T any](value *T) *T {
	text, err := json.Marshal(value)
	out := new(T)
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		panic(err)
	}
	return out
}

// TestWithout takes fields and groups out of a patch.
func TestWithout(t *testing.T) {
	patch := `{"ceph":{"disks":[],"objects":true},"dns":["a"],"openstack":{"flavors":{"m1.small":{"cpus":1}}}}`
	for field, want := range map[string]string{
		"dns":                        `{"ceph":{"disks":[],"objects":true},"openstack":{"flavors":{"m1.small":{"cpus":1}}}}`,
		"ceph":                       `{"dns":["a"],"openstack":{"flavors":{"m1.small":{"cpus":1}}}}`,
		"ceph.disks":                 `{"ceph":{"objects":true},"dns":["a"],"openstack":{"flavors":{"m1.small":{"cpus":1}}}}`,
		"openstack.flavors.m1.small": `{"ceph":{"disks":[],"objects":true},"dns":["a"]}`,
		"ntp":                        patch,
	} {
		if got, err := json.Marshal(without(parse([]byte(patch)), field)); err != nil || string(got) != want {
			t.Errorf("without %s: %s, %v; want %s", field, got, err, want)
		}
	}
}

// TestChangesArePublic shows that a password changed, and not which it was.
func TestChangesArePublic(t *testing.T) {
	with := func(password string) document {
		c := &spec.SiteConfig{}
		c.Kubernetes = &spec.Kubernetes{Registries: []spec.Registry{{Name: "a.b", Username: "u", Password: password}}}
		return toDocument(c)
	}
	got := changes(with("first"), with("second"))
	text, err := json.Marshal(got)
	if err != nil || len(got) != 1 || got[0].Field != "kubernetes.registries" ||
		!strings.Contains(string(text), `"username":"u"`) {
		t.Errorf("got %s, %v", text, err)
	}
	if strings.Contains(string(text), "first") || strings.Contains(string(text), "second") {
		t.Errorf("%s tells a password", text)
	}
}

// TestChangedBackupPassword compares two targets that differ in their password, as the plan of a restore does.
func TestChangedBackupPassword(t *testing.T) {
	with := func(password string) document {
		share := &spec.SMBShare{Server: "nas.example", Share: "backups", Username: "u", Password: password}
		return toDocument(&spec.SiteConfig{Backup: &spec.BackupTarget{SMB: share}})
	}
	got, err := json.Marshal(changes(with("first"), with("second")))
	if want := `[{"field":"backup.smb.password","before":"(previous)","after":"(new)"}]`; string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// FuzzPatch holds that the difference between two documents makes the one of the other.
func FuzzPatch(f *testing.F) {
	for _, seed := range []string{
		`{}`, `{"a":1}`, `{"a":{"b":1,"c":[{"d":null}]}}`, `{"a":{}}`, `{"a":null,"b":{"c":null}}`,
		`{"a":{"b":{"c":1e400}}}`,
	} {
		f.Add(seed, `{"a":{"b":2}}`)
	}
	f.Fuzz(func(t *testing.T, one, other string) {
		from := parse([]byte(one))
		to := parse([]byte(other))
		dropNulls(from)
		dropNulls(to)
		patch := diff(from, to)
		if got := merge(from, patch); !reflect.DeepEqual(got, to) {
			t.Errorf("%s and %v make %v, want %s", one, patch, got, other)
		}
		if len(patch) > 0 == reflect.DeepEqual(from, to) {
			t.Errorf("%s and %s differ by %v", one, other, patch)
		}
		for _, field := range overriddenFields(patch, from) {
			if slices.Contains(hostOnly, field) {
				t.Errorf("%s is a matter of hosts", field)
			}
		}
	})
}
