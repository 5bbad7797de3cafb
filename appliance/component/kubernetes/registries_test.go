package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

func sampleRegistries() []spec.Registry {
	return []spec.Registry{
		{Name: "10.77.0.1:5000", PlainHTTP: true},
		{Name: "registry.site:5001", Authority: "PEM\n", Username: "edge", Password: `a"b\c<`},
		{
			Name: "docker.io", Mirrors: []string{"registry.site:5001/hub", "10.77.0.1:5000"}, Username: "u",
			Password: "p",
		},
		{Name: "*", Mirrors: []string{"mirror.site"}},
	}
}

// TestRegistries holds what containerd reads of registries.
func TestRegistries(t *testing.T) {
	p := plan{spec: spec.Kubernetes{Registries: sampleRegistries()}, runtime: "version = 2\n"}
	var got strings.Builder
	for _, f := range p.registryFiles() {
		fmt.Fprintf(&got, "-- %s %o --\n%s", f.Path, f.Mode, f.Text)
	}
	path := filepath.Join("testdata", "registries.golden")
	if *update {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || string(want) != got.String() {
		t.Errorf("files changed (%v); got\n%s", err, got.String())
	}
}

// TestRegistriesChange follows the configuration: containerd starts anew for passwords, and for nothing else; only
// root may read them; files that somebody put beside ours stay.
func TestRegistriesChange(t *testing.T) {
	h, m := newHost(t)
	follow(t, h)
	path := func(name string) string { return filepath.Join(m.root, name) }
	byHand := path("etc/containerd/certs.d/by.hand/hosts.toml")
	for name, text := range map[string]string{path(runtimeConf): "version = 2\n", byHand: "[host]\n"} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	all := sampleRegistries()
	for _, test := range []struct {
		what  string
		list  []spec.Registry
		acts  []string
		files []string // below ours
	}{
		{"plain HTTP", all[:1], nil, []string{"10.77.0.1:5000/hosts.toml", "_default/hosts.toml"}},
		{
			"passwords",
			all[:2],
			[]string{"start containerd.service"},
			[]string{
				"10.77.0.1:5000/hosts.toml", "_default/hosts.toml", "registry.site:5001/ca.crt",
				"registry.site:5001/hosts.toml",
			},
		},
		{
			"no passwords",
			all[3:],
			[]string{"stop containerd.service", "start containerd.service"},
			[]string{"_default/hosts.toml"},
		},
		{"only the site's registry", nil, nil, []string{"_default/hosts.toml"}},
		{"none", nil, nil, nil},
	} {
		m.acts = nil
		config := wanted()
		config.Kubernetes.Registries = test.list
		config.Kubernetes.SiteRegistry = &spec.SiteRegistry{Disabled: test.what == "none"}
		if err := ensure(t, h, config); err != nil {
			t.Fatalf("%s: %v", test.what, err)
		}
		if !slices.Equal(m.acts, test.acts) {
			t.Errorf("%s: did %q, want %q", test.what, m.acts, test.acts)
		}
		files, err := filepath.Glob(path(registriesDir) + "/*/*")
		if err != nil {
			t.Fatal(err)
		}
		for i := range files {
			files[i] = strings.TrimPrefix(files[i], path(registriesDir)+"/")
		}
		if !slices.Equal(files, test.files) {
			t.Errorf("%s: got files %q, want %q", test.what, files, test.files)
		}
		info, err := os.Stat(path(passwordsConf))
		if secret := test.what == "passwords"; secret != (err == nil) || secret && info.Mode().Perm() != 0o600 {
			t.Errorf("%s: file with passwords: %v, %v", test.what, info, err)
		}
	}
	if _, err := os.Stat(byHand); err != nil {
		t.Error(err)
	}
}
