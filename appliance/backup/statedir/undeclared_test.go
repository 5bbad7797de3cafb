package statedir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/images"
)

// hostWith returns the root of a host with some files. Those named empty have no content.
func hostWith(t *testing.T, files string) string {
	root := t.TempDir()
	for name := range strings.FieldsSeq(files) {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(strings.TrimSuffix(filepath.Base(name), "empty")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestUndeclaredDataIsReported(t *testing.T) {
	root := hostWith(t, `var/.updated var/log/pods/log var/tmp/a var/lib/systemd/seed var/lib/roost/config.json
		var/lib/shop/db/a var/lib/shop/db.replaced-20270101T000000.000Z/a var/lib/thumbnails/a var/lib/group/a
		var/lib/sockets/empty var/lib/shop/uploads/a var/lib/redis/deep/dump var/lib/private/till/a var/pod/a var/a.db`)
	if err := unix.Mkfifo(filepath.Join(root, "var/lib/sockets/pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("redis", filepath.Join(root, "var/lib/link")); err != nil {
		t.Fatal(err)
	}
	state := []images.StateDir{{Path: "/var/lib/shop/db"}, {Path: "/var/lib/thumbnails", Rollback: "drop"}}
	var group images.Service
	group.Data.Path = "/var/lib/group"
	var report api.Report
	u := NewUndeclared(root, []images.Component{{State: state}}, []images.Service{group, {}})
	if err := u.Report(t.Context(), &report); err != nil {
		t.Fatal(err)
	}
	const want = "/var/a.db /var/lib/private/till /var/lib/redis /var/lib/shop/uploads /var/pod"
	if got := strings.ReplaceAll(strings.Join(report.Supports, " "), UndeclaredFeature, ""); got != want {
		t.Errorf("got %s", got)
	}
}

func TestOnlyOwnDisksAreSearched(t *testing.T) {
	root := hostWith(t, "var/nas/a var/lib/app/share/a mnt/disk/a mnt/stick/a run/volume/a")
	writable := map[string]string{"rw": ""}
	found := NewUndeclared(root, nil, nil).Find([]*procfs.MountInfo{
		{MountPoint: "/var", FSType: "overlay", Root: "/", SuperOptions: writable},
		{MountPoint: "/var/nas", FSType: "nfs4", Root: "/", SuperOptions: writable},
		{MountPoint: "/var/lib/app/share", FSType: "cifs", Root: "/", SuperOptions: writable},
		{MountPoint: "/mnt/disk", FSType: "xfs", Root: "/", SuperOptions: writable},
		{MountPoint: "/mnt/stick", FSType: "ext4", Root: "/"},
		{MountPoint: "/run/volume", FSType: "ext4", Root: "/", SuperOptions: writable},
	})
	if !slices.Equal(found, []string{"/mnt/disk"}) {
		t.Errorf("got %q", found)
	}
}

func TestBlockedSearchDoesNotStopHeartbeats(t *testing.T) {
	root := hostWith(t, "proc/self/empty")
	pipe := filepath.Join(root, "proc/self/mountinfo")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	writer, err := os.OpenFile(pipe, os.O_RDWR, 0) // reads block until it is closed, as on a disk that hangs
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	u := NewUndeclared(root, nil, nil)
	for range 2 {
		if err := u.Report(t.Context(), &api.Report{}); err != nil {
			t.Fatal(err)
		}
	}
}
