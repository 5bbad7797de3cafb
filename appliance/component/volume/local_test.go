package volume

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/local"
	"roost/appliance/component/volume/local/localtest"
)

func localDriver(disk *localtest.Disk) *Local {
	return &Local{Node: "one", Host: "h1", Log: slog.New(slog.DiscardHandler),
		Pool: local.Pool{Dir: filepath.Join(disk.Dir, "volumes")}}
}

// useLocal stages and publishes a volume twice, as a kubelet may. It returns the pod's path, and a function that
// undoes both.
func useLocal(t *testing.T, l *Local, id string, how *csi.VolumeCapability) (target string, release func()) {
	t.Helper()
	ctx := context.Background()
	dir := t.TempDir()
	staging := filepath.Join(dir, "staging")
	target = filepath.Join(dir, "pod")
	release = func() {
		_, err := l.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: id, TargetPath: target})
		_, unstaged := l.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: id, StagingTargetPath: staging})
		if err := errors.Join(err, unstaged); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(release)
	for range 2 {
		_, err := l.NodeStageVolume(ctx,
			&csi.NodeStageVolumeRequest{VolumeId: id, StagingTargetPath: staging, VolumeCapability: how})
		_, published := l.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
			VolumeId: id, StagingTargetPath: staging, TargetPath: target, VolumeCapability: how})
		if err := errors.Join(err, published); err != nil {
			t.Fatal(err)
		}
	}
	return target, release
}

// TestLocalSize fills a volume on a partition that is full already.
func TestLocalSize(t *testing.T) {
	disk := localtest.Mount(t, t.TempDir())
	l := localDriver(disk)
	if err := l.Pool.Create("a", 32*mib); err != nil {
		t.Fatal(err)
	}
	target, _ := useLocal(t, l, "a", writer(one))
	if err := l.Pool.Grow("a", 0); err != nil { // as each pass of the daemon does
		t.Fatal(err)
	}
	disk.Fill()
	data := strings.Repeat("x", 20*mib)
	if err := writeSynced(target+"/fits", data); err != nil {
		t.Errorf("the volume does not have its space: %v", err)
	}
	if err := writeSynced(target+"/exceeds", data); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v for 40 MiB in a volume of 32 MiB", err)
	}
}

func TestLocalPowerCut(t *testing.T) {
	for file, how := range map[string]*csi.VolumeCapability{"/file": writer(one), "": raw(one)} {
		disk := localtest.Mount(t, t.TempDir())
		l := localDriver(disk)
		if err := l.Pool.Create("a", 16*mib); err != nil {
			t.Fatal(err)
		}
		target, _ := useLocal(t, l, "a", how)
		if err := writeSynced(target+file, "synced"); err != nil {
			t.Fatal(err)
		}
		target, _ = useLocal(t, localDriver(disk.Snapshot()), "a", how)
		if got, err := os.ReadFile(target + file); !bytes.HasPrefix(got, []byte("synced")) {
			t.Errorf("%v: got %.10q, %v", how, got, err)
		}
	}
}

// TestLocalRawVolume grows a device, and releases it after its volume was deleted.
func TestLocalRawVolume(t *testing.T) {
	l := localDriver(localtest.Mount(t, t.TempDir()))
	if err := l.Pool.Create("a", 16*mib); err != nil {
		t.Fatal(err)
	}
	target, release := useLocal(t, l, "a", raw(one))
	for size, ok := range map[int64]bool{32 * mib: true, 1024 * mib: false} {
		_, err := l.NodeExpandVolume(t.Context(), &csi.NodeExpandVolumeRequest{VolumeId: "a", VolumePath: target,
			CapacityRange: &csi.CapacityRange{RequiredBytes: size}})
		if (err == nil) != ok {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
	if size, err := deviceSize(target); size != 32*mib {
		t.Errorf("the device has %d bytes: %v", size, err)
	}
	if err := l.Pool.Delete("a"); err != nil {
		t.Fatal(err)
	}
	device := l.openDevice("a")
	if device == nil {
		t.Fatal("the deleted volume has no device")
	}
	defer device.Close()
	release()
	flag, err := os.ReadFile("/sys/block/" + filepath.Base(device.Name()) + "/loop/autoclear")
	if string(flag) != "1\n" {
		t.Errorf("the device outlives its last user: %q, %v", flag, err)
	}
}

// TestLocalIsNeverEmptied stages a volume that is lost, and one without a superblock.
func TestLocalIsNeverEmptied(t *testing.T) {
	l := localDriver(localtest.Mount(t, t.TempDir()))
	request := &csi.NodeStageVolumeRequest{VolumeId: "a", StagingTargetPath: t.TempDir(), VolumeCapability: writer(one)}
	if _, err := l.NodeStageVolume(t.Context(), request); status.Code(err) != codes.NotFound {
		t.Errorf("a missing volume: %v", err)
	}
	if err := l.Pool.Create("a", 16*mib); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Pool.Use("a", func(local.Volume) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := l.NodeStageVolume(t.Context(), request); err == nil {
		t.Error("a used volume was formatted", unmount(request.StagingTargetPath))
	}
}
