package volume

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// sharedClass are the parameters of the storage class of shared volumes.
func sharedClass() map[string]string { return map[string]string{poolParameter: sharedPool} }

// TestShared has two pods write to one volume, each step made twice, and takes it away.
func TestShared(t *testing.T) {
	needDevices(t)
	d := driver(t)
	dir := t.TempDir()
	how := writer(many)
	create := func(size int64) (*csi.CreateVolumeResponse, error) {
		return d.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
			Name: "pvc-1", Parameters: sharedClass(),
			VolumeCapabilities: []*csi.VolumeCapability{how}, CapacityRange: &csi.CapacityRange{RequiredBytes: size},
		})
	}
	for range 2 {
		if got, err := create(16 * mib); err != nil || got.GetVolume().GetVolumeId() != "cephfs.data/pvc-1" {
			t.Fatalf("got %v: %v", got, err)
		}
	}
	if _, err := create(32 * mib); status.Code(err) != codes.AlreadyExists {
		t.Errorf("of another size: %v", err)
	}
	v := &vol{
		t: t, d: d, id: "cephfs.data/pvc-1", how: how,
		staging: filepath.Join(dir, "staging"), target: filepath.Join(dir, "pod", "volume"),
	}
	if err := v.publish(v.target, false); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("shown before it was mounted: %v", err)
	}
	for range 2 {
		v.must(v.stage())
		v.must(v.publish(v.target, false))
		v.must(v.publish(v.target+"2", false))
		v.must(v.publish(v.target+"3", true))
	}
	v.must(os.WriteFile(filepath.Join(v.target, "file"), []byte("from one"), 0o600))
	if got, err := os.ReadFile(filepath.Join(v.target+"2", "file")); err != nil || string(got) != "from one" {
		t.Errorf("the other pod reads %q: %v", got, err)
	}
	err := os.WriteFile(filepath.Join(v.target+"3", "file"), nil, 0o600)
	if !strings.Contains(errText(err), syscall.EROFS.Error()) {
		t.Errorf("a pod that may only read wrote: %v", err)
	}
	grown, err := d.ControllerExpandVolume(t.Context(), &csi.ControllerExpandVolumeRequest{
		VolumeId: v.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 64 * mib},
	})
	if err != nil || grown.GetCapacityBytes() != 64*mib || grown.GetNodeExpansionRequired() {
		t.Errorf("grown: %v: %v", grown, err)
	}
	request := &csi.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: v.target}
	used, err := d.NodeGetVolumeStats(t.Context(), request)
	if err != nil || len(used.GetUsage()) != 1 || used.GetUsage()[0].GetTotal() != 16*mib { // which the stand-in has
		t.Errorf("got %v: %v", used, err)
	}
	v.must(v.unpublish(v.target))
	v.must(Releaser{Cluster: d.Cluster, Log: d.Log}.Release(t.Context())) // as the machine goes down
	if m, err := mountedAt(v.staging); err != nil || m != nil {
		t.Errorf("still mounted: %v, %v", m, err)
	}
	for range 2 {
		v.must(v.unstage())
		v.must(v.remove())
	}
	if err := v.stage(); status.Code(err) != codes.NotFound {
		t.Errorf("a removed volume was mounted: %v", err)
	}
}

// TestSharedAccess refuses what a directory cannot be, and sends people who want many writers to it.
func TestSharedAccess(t *testing.T) {
	files := image{sharedPool, "x"}
	block := image{"kubernetes", "x"}
	for _, test := range []struct {
		image image
		how   *csi.VolumeCapability
		want  access
		says  string
	}{
		{files, writer(many), accessShared, ""},
		{files, writer(one), accessShared, ""},
		{files, writer(csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY), accessReadOnly, ""},
		{files, raw(many), 0, "as a block device"},
		{files, writer(csi.VolumeCapability_AccessMode_UNKNOWN), 0, "no access mode"},
		{block, writer(many), 0, "storage class ceph-files"},
	} {
		got, err := accessOf(test.image, test.how)
		if got != test.want || (err != nil) != (test.says != "") || !strings.Contains(errText(err), test.says) {
			t.Errorf("%s, %v: got %d, %v", test.image, test.how, got, err)
		}
	}
}
