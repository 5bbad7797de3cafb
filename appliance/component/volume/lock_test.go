package volume

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/volumetest"
)

func TestOnlyAnAbandonedLockIsBroken(t *testing.T) {
	needDevices(t)
	for name, test := range map[string]struct {
		lock      volumetest.Lock
		blocklist map[string]string
	}{
		"reachable":   {lock: volumetest.Lock{ID: "auto 1", Client: 7, Watching: true}},
		"advisory":    {lock: volumetest.Lock{ID: "backup", Client: 7}},
		"unreachable": {volumetest.Lock{ID: "auto 1", Client: 7}, map[string]string{"client.7": "315360000"}},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t, driver(t), writer(one))
			v.d.LockTimeout = time.Nanosecond
			v.must(volumetest.SetLock(v.id, test.lock))
			err := v.stage()
			if test.blocklist != nil {
				v.must(err)
			} else if status.Code(err) != codes.FailedPrecondition || !strings.Contains(errText(err), "192.0.2.7;") {
				t.Errorf("got %v, want a refusal that names the host", err)
			}
			if got, err := volumetest.Blocklist(); err != nil || !maps.Equal(got, test.blocklist) {
				t.Errorf("blocklist %v, want %v: %v", got, test.blocklist, err)
			}
		})
	}
}

// TestLockedVolumeGrowsOnItsHost: rbd resize would break the lock of a host that is only briefly cut off.
func TestLockedVolumeGrowsOnItsHost(t *testing.T) {
	v := newVolume(t, driver(t), raw(one))
	v.must(volumetest.SetLock(v.id, volumetest.Lock{ID: "auto 1", Client: 7}))
	got, err := v.d.ControllerExpandVolume(t.Context(), &csi.ControllerExpandVolumeRequest{VolumeId: v.id,
		VolumeCapability: v.how, CapacityRange: &csi.CapacityRange{RequiredBytes: 64 * mib}})
	if err != nil || got.GetCapacityBytes() != 64*mib || !got.GetNodeExpansionRequired() {
		t.Fatalf("got %v: %v", got, err)
	}
	i, _ := parseID(v.id)
	if size, err := v.d.Cluster.size(t.Context(), i); err != nil || size != 16*mib {
		t.Errorf("the image has %d bytes: %v", size, err)
	}
}

// TestFailedMountReleasesTheVolume: the kubelet does not unstage a volume that it could not stage.
func TestFailedMountReleasesTheVolume(t *testing.T) {
	needDevices(t)
	v := newVolume(t, driver(t), writer(one))
	v.how.GetMount().MountFlags = []string{"no-such-option"}
	if err := v.stage(); err == nil {
		t.Fatal("mounted with an unknown option")
	}
	if left, err := v.d.Cluster.devices(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("%v are attached: %v", left, err)
	}
}
