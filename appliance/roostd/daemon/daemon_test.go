package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

func TestRender(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for _, test := range []struct{ name, config, hostname, dhcp string }{
		{"none", "", "roost\n", "DHCP=yes"},
		{"good", `{"schema":1,"hostname":"w1","interfaces":[{"mac":"52:54:00:00:00:01","addresses":["10.0.0.5/24"]}]}`, "w1\n", "LinkLocalAddressing=no"},
		{"torn", `{"schema":1,"host`, "roost\n", "DHCP=yes"},
		{"invalid", `{"schema":1,"hostname":"a b"}`, "roost\n", "DHCP=yes"},
		{"invalid after a good one", `{"schema":1,"hostname":"a b"}`, "w0\n", "LinkLocalAddressing=no"},
	} {
		root := t.TempDir()
		if strings.Contains(test.name, "after") {
			former := `{"schema":1,"hostname":"w0","interfaces":[{"mac":"52:54:00:00:00:01","addresses":["10.0.0.4/24"]}]}`
			if err := errors.Join(
				os.MkdirAll(filepath.Join(root, linux.StateDir), 0o700),
				os.WriteFile(filepath.Join(root, linux.StateDir, "config.former.json"), []byte(former), 0o600),
			); err != nil {
				t.Fatal(err)
			}
		}
		if test.config != "" {
			if err := os.MkdirAll(filepath.Join(root, linux.StateDir), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(
				filepath.Join(root, linux.StateDir, linux.ConfigFile), []byte(test.config), 0o600,
			); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // every boot does it again
			if _, err := render(root, log); err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
		}
		name, _ := os.ReadFile(filepath.Join(root, "etc/hostname"))
		network, _ := os.ReadFile(filepath.Join(root, "etc/systemd/network/90-roost-default.network"))
		if string(name) != test.hostname || !strings.Contains(string(network), test.dhcp) {
			t.Errorf("%s: host name %q, network %q", test.name, name, network)
		}
	}
}

// TestRenderTemplates holds that files of components get this machine's values, and that one which lacks a value takes
// nothing else with it.
func TestRenderTemplates(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"etc/a/name": "I am {{hostname}}", "etc/address": "at {{address}}", "etc/name": "iqn:{{id}}",
		"etc/future": "{{colour}}",
		"etc/site":   "{{site}} {{controller}} {{nameserver}} {{nameservers}} {{timeserver}} {{timeservers}}",
	} {
		path := filepath.Join(root, images.TemplatesPath, name)
		if err := errors.Join(
			os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o640),
		); err != nil {
			t.Fatal(err)
		}
	}
	var said strings.Builder
	log := slog.New(slog.NewTextHandler(&said, nil))
	if _, err := render(root, log); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(root, "etc/a/name")); string(got) != "I am roost" {
		t.Errorf("wrote %q, %v", got, err)
	}
	for _, name := range []string{"/etc/address", "/etc/name", "/etc/future", "/etc/site"} {
		if _, err := os.Stat(filepath.Join(root, name)); !errors.Is(err, fs.ErrNotExist) ||
			!strings.Contains(said.String(), name) {
			t.Errorf("%s without its value: %v; said %s", name, err, said.String())
		}
	}
	c := `{"schema":1,"hostname":"w1","interfaces":[{"mac":"52:54:00:00:00:01","addresses":["10.0.0.5/24"]}]}`
	path := filepath.Join(root, linux.StateDir, linux.ConfigFile)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := render(root, log); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(root, "etc/address"))
	if got, _ := os.ReadFile(filepath.Join(root, "etc/address")); err != nil || string(got) != "at 10.0.0.5" ||
		info.Mode().Perm() != 0o640 {
		t.Errorf("wrote %q, %v, %v", got, info, err)
	}
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir, err := durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := key.Save(
		dir, &api.Assignment{Host: "6c6f-1", Site: "lab", Controllers: []string{"https://10.0.0.2:7443"}},
	); err != nil {
		t.Fatal(err)
	}
	if _, err := render(root, log); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(root, "etc/name")); string(got) != "iqn:6c6f-1" {
		t.Errorf("with an identity: wrote %q, %v", got, err)
	}
	// A configuration that comes while the daemon runs has its files written again; what says the same is not touched.
	before, err := os.Stat(filepath.Join(root, "etc/name"))
	if err != nil {
		t.Fatal(err)
	}
	changed := &spec.Config{
		Hostname: "w1",
		Shared:   spec.Shared{DNS: []string{"10.0.0.53", "10.0.0.54"}, NTP: []string{"ntp.example"}},
	}
	if _, err := config.Update(root, changed, siteValues(root, log), log); err != nil {
		t.Fatal(err)
	}
	const want = "lab 10.0.0.2 10.0.0.53 10.0.0.53,10.0.0.54 ntp.example ntp.example"
	if got, err := os.ReadFile(filepath.Join(root, "etc/site")); string(got) != want {
		t.Errorf("after another configuration: wrote %q, %v", got, err)
	}
	if after, err := os.Stat(filepath.Join(root, "etc/name")); err != nil || !os.SameFile(before, after) {
		t.Errorf("a file that says the same was written again: %v", err)
	}
}

func TestPartitionNames(t *testing.T) {
	for disk, want := range map[string]string{
		"/dev/vda": "/dev/vda1", "/dev/nvme0n1": "/dev/nvme0n1p1", "/dev/mmcblk0": "/dev/mmcblk0p1",
		"/dev/sdz": "/dev/sdz1",
	} {
		if got := partition(disk, 1); got != want {
			t.Errorf("%s: %s, want %s", disk, got, want)
		}
	}
}
