package config

import (
	"encoding/json"
	"fmt"
	"os"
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
			func(s *spec.SiteConfig) { s.DNS, s.NTP = []string{"10.0.0.54"}, nil },
			func(c *spec.Config) { c.PXE = "off" }, "", "dns ntp",
		},
		{
			"a value of its own", func(c *spec.Config) { c.DNS = []string{"10.9.9.9"} },
			func(s *spec.SiteConfig) { s.DNS, s.NTP = []string{"10.0.0.54"}, []string{"10.0.0.2"} },
			func(c *spec.Config) { c.DNS = []string{"10.9.9.9"} }, "dns", "ntp",
		},
		{
			"none of its own", func(c *spec.Config) { c.NTP, c.Kubernetes = nil, nil },
			func(s *spec.SiteConfig) { s.NTP, s.Kubernetes.Domain = []string{"10.0.0.2"}, "edge.example" },
			func(c *spec.Config) { c.NTP, c.Kubernetes = nil, nil }, "kubernetes ntp", "",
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
		from, to := clone(&siteOfTests), clone(&siteOfTests)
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

// TestTakeIn holds what is a host's own after the first released version wrote its configuration: what that version
// changed, and what it does not know.
func TestTakeIn(t *testing.T) {
	const site = `{"dns":["a"],"kubernetes":{"domain":"d","oidc":{"client":"c"},"registries":[{"name":"r"}]}}`
	for _, test := range []struct{ name, known, wrote, want string }{
		{"all but what it does not know", `{}`, `{"dns":["a"],"kubernetes":{"domain":"d"}}`, `{}`},
		{"another name server", `{}`, `{"dns":["b"],"kubernetes":{"domain":"d"}}`, `{"dns":["b"]}`},
		{"no Kubernetes", `{}`, `{"dns":["a"]}`, `{"kubernetes":null}`},
		{
			"less than the host had of its own", `{"kubernetes":{"kubelet":{"maxPods":30},"oidc":null}}`,
			`{"dns":["a"],"kubernetes":{}}`, `{"kubernetes":{"domain":null,"kubelet":{"maxPods":30},"oidc":null}}`,
		},
		{"the site's value", `{"dns":["b"]}`, `{"dns":["a"],"kubernetes":{"domain":"d"}}`, `{}`},
		{
			"a field that it does know, in a later version", `{}`,
			`{"dns":["a"],"kubernetes":{"domain":"d","oidc":{"client":"x"}}}`, `{"kubernetes":{"oidc":{"client":"x"}}}`,
		},
	} {
		patch := importOverrides(parse([]byte(site)), parse([]byte(test.wrote)), parse([]byte(test.known)))
		if got, err := json.Marshal(patch); err != nil || string(got) != test.want {
			t.Errorf("%s: got %s, %v; want %s", test.name, got, err, test.want)
		}
	}
	const small = `{"openstack":{"flavors":{"m1.small":{"cpus":1%s}}}}`
	declared, written := fmt.Appendf(nil, small, `,"dedicated":true`), fmt.Appendf(nil, small, "")
	flavors := importOverrides(parse(declared), parse(written), nil)
	if len(flavors) > 0 {
		t.Errorf("a flavor without its later fields: %v", flavors)
	}
	alone := importOverrides(document{}, parse([]byte(`{"kubernetes":{}}`)), nil)
	if got, err := json.Marshal(alone); err != nil || string(got) != `{"kubernetes":{}}` {
		t.Errorf("Kubernetes on one host only: %s, %v", got, err)
	}
}

// TestUnknownBefore demands that each field that came after the first released version is known to be unknown there:
// else a return to that version would take it from hosts for good.
func TestUnknownBefore(t *testing.T) {
	fields := func(path string) []string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return groups("", parse(text))
	}
	first := fields("testdata/first.json") // every field that it has
	for _, field := range fields("../../api/testdata/Config.json") {
		if !slices.Contains(first, field) && !slices.ContainsFunc(unknownToFirstRelease, func(unknown string) bool {
			return strings.HasPrefix(field+".", unknown+".")
		}) {
			t.Errorf("%s came after the first released version: add it to unknownBefore", field)
		}
	}
}

// groups lists the fields of a document and of its groups. Names that people choose have numbers in the samples.
func groups(path string, d document) (fields []string) {
	for name, value := range d {
		if strings.ContainsAny(name, "0123456789") {
			continue
		}
		fields = append(fields, path+name)
		if group, ok := value.(document); ok {
			fields = append(fields, groups(path+name+".", group)...)
		}
	}
	return fields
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
		from, to := parse([]byte(one)), parse([]byte(other))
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
