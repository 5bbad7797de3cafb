package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/volumetest"
)

// becomeExport acts as volumed export and exits, if the arguments are export DIR ID MODE.
func becomeExport() {
	if len(os.Args) != 5 || os.Args[1] != "export" {
		return
	}
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	if err := (&Cluster{FUSE: &FUSE{Dir: os.Args[2]}}).Export(ctx, os.Args[3], os.Args[4], os.Stdout); err != nil {
		os.Exit(ExitStatus(err))
	}
	os.Exit(0)
}

// fuseVolume returns a new volume of a driver that uses FUSE, with the fake of librbd in testdata/python.
func fuseVolume(t *testing.T, how *csi.VolumeCapability) *vol {
	t.Helper()
	needDevices(t)
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	modules, err := filepath.Abs("testdata/python")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PYTHONPATH", modules)
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	d := driver(t)
	dir := t.TempDir()
	d.Cluster.FUSE = &FUSE{Dir: dir, Export: []string{d.Cluster.Program, "export", dir}}
	return newVolume(t, d, how)
}

// fault creates a file that makes the fake librbd fail, and returns the function that removes it.
func (v *vol) fault(name string) (repair func()) {
	path := filepath.Join(os.Getenv(volumetest.Dir), name)
	v.must(os.WriteFile(path, nil, 0o600))
	return func() { v.must(os.Remove(path)) }
}

func writeSynced(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, text)
	return errors.Join(err, f.Sync(), f.Close())
}

func (v *vol) wantFile(path, want string) {
	v.t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		v.t.Errorf("%s contains %q, want %q: %v", path, got, want, err)
	}
}

// TestStaleVolumeIsReplaced breaks the client of a mounted volume. Its pod gets errors for good, and a new pod gets the
// volume with all that was synced.
func TestStaleVolumeIsReplaced(t *testing.T) {
	for name, harm := range map[string]func(*vol){
		"blocklisted": func(v *vol) {
			expire := v.fault("blocklisted")
			if writeSynced(v.target+"/other", "refused") == nil {
				v.t.Error("a blocklisted client wrote")
			}
			expire()
		},
		"killed": func(v *vol) {
			i, _ := parseID(v.id)
			record, err := os.Open(v.d.Cluster.FUSE.recordPath(i))
			v.must(err)
			defer record.Close()
			pid := exporter(record)
			if pid == 0 {
				v.t.Fatal("the export is not running")
			}
			v.must(syscall.Kill(-pid, syscall.SIGKILL))
			v.must(syscall.FcntlFlock(record.Fd(), syscall.F_SETLKW, &syscall.Flock_t{Type: syscall.F_RDLCK}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := fuseVolume(t, writer(one))
			v.must(v.stage())
			v.must(v.publish(v.target, false))
			v.must(writeSynced(v.target+"/file", "synced"))
			harm(v)
			if writeSynced(v.target+"/file", "lost") == nil {
				t.Error("the old client wrote")
			}
			release := v.fault("locked") // by the host that has taken the volume
			if err := v.publish(v.target+"2", false); status.Code(err) != codes.FailedPrecondition {
				t.Errorf("got %v for a volume that another host has", err)
			}
			release()
			v.must(v.publish(v.target+"2", false))
			v.wantFile(v.target+"2/file", "synced")
			if writeSynced(v.target+"/file", "lost") == nil {
				t.Error("the old pod wrote")
			}
			v.must(errors.Join(v.unpublish(v.target), v.unpublish(v.target+"2"), v.unstage()))
		})
	}
}

func TestReleaseEndsWithoutCeph(t *testing.T) {
	v := fuseVolume(t, writer(one))
	v.must(v.stage())
	v.must(os.WriteFile(v.staging+"/file", []byte("not synced"), 0o600))
	defer v.fault("cut-off")()
	v.must(Releaser{Cluster: v.d.Cluster, GracePeriod: time.Second, Log: v.d.Log}.Release(t.Context()))
	if m, err := mountedAt(v.staging); err != nil || m != nil {
		t.Errorf("still mounted: %v, %v", m, err)
	}
}

func TestRawVolumeThroughFUSE(t *testing.T) {
	v := fuseVolume(t, raw(one))
	v.must(v.stage())
	v.must(v.publish(v.target, false))
	v.must(writeSynced(v.target, "synced"))
	image, err := os.ReadFile(filepath.Join(os.Getenv(volumetest.Dir), "kubernetes@pvc-1"))
	v.must(err)
	if string(image[:6]) != "synced" {
		t.Errorf("after fsync the image begins with %q", image[:6])
	}
	got, err := v.d.NodeExpandVolume(t.Context(), &csi.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: v.target,
		CapacityRange: &csi.CapacityRange{RequiredBytes: 64 * mib}})
	if err != nil || got.GetCapacityBytes() != 64*mib {
		t.Errorf("got %v: %v", got, err)
	}
	v.must(Releaser{Cluster: v.d.Cluster, Log: v.d.Log}.Release(t.Context()))
	if left, err := os.ReadDir(v.d.Cluster.FUSE.Dir); err != nil || len(left) > 0 {
		t.Errorf("exports %v remain: %v", left, err)
	}
}
