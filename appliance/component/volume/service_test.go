package volume

import (
	"cmp"
	"context"
	"os"
	"testing"

	"roost/appliance/component/volume/health"
)

func TestServiceVolume(t *testing.T) {
	needDevices(t)
	d := driver(t)
	ctx := context.WithoutCancel(t.Context())
	v := ServiceVolume{ID: "kubernetes/test-0", Size: 32 * mib, Path: t.TempDir(), Owner: "0:0"}
	t.Cleanup(func() {
		_ = d.UnmountService(ctx, v)
		_ = os.Remove(health.ServiceDir + "test-0")
	})
	err := cmp.Or(d.MountService(ctx, v), d.MountService(ctx, v), os.WriteFile(v.Path+"/row", nil, 0o600),
		d.UnmountService(ctx, v), d.UnmountService(ctx, v))
	devices, _ := d.Cluster.devices(ctx)
	if files, _ := os.ReadDir(v.Path); err != nil || len(files)+len(devices) > 0 {
		t.Fatalf("after the unmount: %v, %v, %v", files, devices, err)
	}
	err = d.MountService(ctx, v)
	if files, _ := os.ReadDir(v.Path); err != nil || len(files) != 1 {
		t.Errorf("after the next mount: %v, %v", files, err)
	}
}
