package daemon

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
	"roost/updater"
	"roost/updater/slot"
)

// contained is the daemon of a container that runs the root image of the given hash.
func contained(t *testing.T, rootHash string) *daemon {
	t.Helper()
	root := t.TempDir()
	d := &daemon{
		root: root, boot: &linux.Boot{Origin: "container", RootHash: rootHash}, bootID: "b1",
		log: slog.New(slog.DiscardHandler),
	}
	for dir, path := range map[**durable.Dir]string{&d.state: linux.StateDir, &d.identity: linux.IdentityDir} {
		opened, err := durable.Open(filepath.Join(root, path), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		*dir = opened
	}
	return d
}

// TestContainerIsInstalled: the daemon of the next boot finds what the installer left.
func TestContainerIsInstalled(t *testing.T) {
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	a := &api.Assignment{
		Schema: 1, Site: "lab", Host: "6c6f0000-0000-4000-8000-000000000001", Name: "w1", Disk: linux.ContainerState,
		Controllers: []string{"https://c:7443"}, Config: spec.Config{Schema: 1, Hostname: "w1"},
		Authority: "-----BEGIN CERTIFICATE-----", // a controller's
	}
	source := &updater.Source{Manifest: images.DigestOf([]byte("one"))}
	source.Release = images.Release{
		Name: "edge", Version: "1.0", RootHash: "aa", Gates: []images.Gate{{Name: "units", Kind: "units"}},
	}

	d := contained(t, "aa")
	installer := NewInstaller(d.root, d.boot, d.inventory, d.log)
	installer.Fetch = func(context.Context, *api.Assignment, *client.Client) (*updater.Source, error) {
		return source, nil
	}
	for range 2 { // a crash repeats it
		if _, err := installer.Install(t.Context(), key, a, nil, func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}
	}
	if id, err := trust.LoadIdentity(d.identity); err != nil || id == nil || id.Assignment.Name != "w1" {
		t.Errorf("identity: %+v, %v", id, err)
	}
	if c, err := config.Committed(d.state.Read); err != nil || c == nil || c.Hostname != "w1" {
		t.Errorf("configuration: %+v, %v", c, err)
	}
	if gates, err := d.gatesOf(updater.State{}); err != nil || len(gates) != 1 || gates[0].Name != "units" {
		t.Errorf("gates: %v, %v", gates, err)
	}
	if list, err := (slot.Records{Dir: d.state}).List(); err != nil || len(list) != 1 ||
		list[0].Manifest != source.Manifest || list[0].RootHash != "aa" {
		t.Errorf("records: %+v, %v", list, err)
	}
	if !linux.Exists(filepath.Join(d.root, linux.ControlDir, linux.BootstrapFile)) {
		t.Error("the controller may not found its site")
	}
	a.Disk = "/dev/loop3"
	if _, err := installer.Install(t.Context(), key, a, nil, nil); !errors.Is(err, linux.ErrContainer) ||
		!strings.Contains(err.Error(), "--disk /var") {
		t.Errorf("a disk: %v", err)
	}
}
