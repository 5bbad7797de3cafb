package volume

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/linux/guarded"
)

const (
	fileTarget  = "/var/lib/kubelet/pods/0a-1b/volumes/kubernetes.io~csi/pvc-1/mount"
	blockTarget = "/var/lib/kubelet/plugins/kubernetes.io/csi/volumeDevices/publish/pvc-2/0a-1b"
)

func TestGuard(t *testing.T) {
	for _, cgroup := range []string{
		"kubepods-pod0a_1b.slice", "kubepods-burstable.slice/kubepods-burstable-pod0a_1b.slice",
		"kubepods-besteffort.slice/kubepods-besteffort-pod0a_1b.slice",
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &Driver{Guard: guarded.Registry{Root: t.TempDir()}}
			create := func(name string) {
				dir := filepath.Join(d.Guard.Root, "sys/fs/cgroup/kubepods.slice", name)
				err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/cgroup.freeze", nil, 0o600))
				if err != nil {
					t.Error(err)
				}
			}
			want := func(when string, err error, code codes.Code, guarded string) {
				if names, _ := d.Guard.List(); status.Code(err) != code || strings.Join(names, " ") != guarded {
					t.Errorf("%s, %s: got %v, and %v are guarded", cgroup, when, err, names)
				}
			}
			want("no freezer", d.guard(t.Context(), fileTarget), codes.OK, "")
			create("")
			want("no pod", d.guard(t.Context(), "/mnt"), codes.OK, "")
			want("no cgroup", d.guard(t.Context(), fileTarget), codes.Unavailable, "")
			go func() { synctest.Wait(); create(cgroup) }()
			want("late cgroup", d.guard(t.Context(), fileTarget), codes.OK, "pod-0a-1b")
			d.unguard(fileTarget, []mount{{point: blockTarget}})
			want("one volume left", d.Guard.Freeze(), codes.OK, "pod-0a-1b")
			want("frozen", d.guard(t.Context(), blockTarget), codes.Unavailable, "pod-0a-1b")
			d.unguard(blockTarget, nil)
			want("no volume left", nil, codes.OK, "")
		})
	}
}

func FuzzPodOf(f *testing.F) {
	f.Add(fileTarget)
	f.Add(blockTarget)
	f.Add("/volumeDevices/publish/a/..")
	f.Fuzz(func(t *testing.T, target string) {
		if uid := podOf(target); strings.ContainsAny(uid, "/.") || !strings.Contains(target, uid) {
			t.Errorf("got %q", uid)
		}
	})
}
