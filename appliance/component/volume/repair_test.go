package volume

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"roost/appliance/api"
	"roost/appliance/component/volume/health"
	"roost/appliance/component/volume/volumetest"
)

const testSnapshot = health.SnapshotPrefix + "1"

// usedVolume returns a volume to which a pod has written.
func usedVolume(t *testing.T, kind string, size int64) *vol {
	needDevices(t)
	v := newVolume(t, driver(t), writer(one))
	v.how.GetMount().FsType = kind
	v.must(os.Truncate(v.file(), size))
	v.must(v.stage())
	v.must(v.publish(v.target, false))
	v.must(os.Mkdir(v.target+"/dir", 0o700))
	v.must(os.WriteFile(v.target+"/dir/orphan", []byte("orphan"), 0o600))
	v.must(os.WriteFile(v.target+"/kept", []byte("kept"), 0o600))
	v.must(call("sync", "--file-system", v.target))
	return v
}

func (v *vol) file() string { return filepath.Join(os.Getenv(volumetest.Dir), "kubernetes@pvc-1") }

func (v *vol) release() {
	v.t.Helper()
	v.must(v.unpublish(v.target))
	v.must(v.unstage())
}

func (v *vol) repair() error { return v.d.repair(v.t.Context(), v.id, testSnapshot, io.Discard) }

func (v *vol) wantError(err error, text string) {
	v.t.Helper()
	if !strings.Contains(errText(err), text) {
		v.t.Fatalf("got %v, want %s", err, text)
	}
}

// wantFault checks the faults after the kubelet has requested the statistics.
func (v *vol) wantFault(want health.Kind) {
	v.t.Helper()
	_, _ = v.d.NodeGetVolumeStats(v.t.Context(), &csi.NodeGetVolumeStatsRequest{VolumeId: v.id, VolumePath: v.target})
	var got health.Kind
	for _, f := range v.d.Health.Faults(time.Now()) {
		got += f.Kind
	}
	if got != want {
		v.t.Fatalf("the fault is %q, want %q", got, want)
	}
}

func (v *vol) read(path string) []byte {
	v.t.Helper()
	b, err := os.ReadFile(path)
	v.must(err)
	return b
}

func TestRepairOfExt4(t *testing.T) {
	v := usedVolume(t, "ext4", 16*mib)
	v.release()
	v.must(call("debugfs", "-w", "-R", "clri dir", v.file()))
	v.must(v.stage()) // it is marked as clean
	v.must(v.publish(v.target, false))
	v.wantFault("")
	_, _ = os.ReadDir(v.target + "/dir")
	if os.WriteFile(v.target+"/new", nil, 0o600) == nil {
		t.Fatal("the file system accepts writes after an error")
	}
	v.wantFault(health.Failed)
	v.wantError(v.repair(), "in use")
	v.wantError(v.publish(v.target+"2", false), "delete the pods")
	v.must(v.unpublish(v.target))
	v.wantError(v.publish(v.target, false), "roost volume repair "+v.id)
	v.wantFault(health.Damaged)

	before := v.read(v.file())
	request := health.Repair{VolumeRepair: api.VolumeRepair{Volume: v.id, Snapshot: testSnapshot}}
	v.must(v.d.Repair(t.Context(), request, io.Discard))
	if r, err := v.d.Health.Repair(); r.State != api.Done || !strings.Contains(r.Output, "lost+found") {
		t.Fatalf("the result is %+v: %v", r, err)
	}
	v.must(v.repair()) // as after a crash
	if !bytes.Equal(before, v.read(v.file()+"@"+testSnapshot)) {
		t.Error("the snapshot is not from before the repair")
	}
	v.must(v.publish(v.target, false))
	v.wantFault("")
	if found, _ := os.ReadDir(v.target + "/lost+found"); len(found) != 1 || string(v.read(v.target+"/kept")) != "kept" {
		t.Errorf("files are missing; lost+found has %v", found)
	}
	v.release()
	v.must(os.WriteFile(v.file()+"@operator", nil, 0o600))
	v.wantError(v.remove(), "not empty")
	v.must(os.Remove(v.file() + "@operator"))
	v.must(v.remove())
}

func TestRepairOfXFS(t *testing.T) {
	if _, err := exec.LookPath("xfs_db"); err != nil {
		t.Skip("needs xfsprogs")
	}
	v := usedVolume(t, "xfs", 300*mib)
	v.must(call("xfs_io", "-x", "-c", "chattr +A", "-c", "shutdown -f", v.target)) // the log remains dirty
	v.wantFault(health.Failed)
	v.release()
	v.must(call("xfs_db", "-x", "-c", "agi 1", "-c", "write -c magicnum 0", v.file()))
	v.wantError(v.stage(), "roost volume repair")
	v.must(v.repair())
	v.must(v.stage())
	v.read(v.staging + "/kept")
}

func TestRefusedRepairs(t *testing.T) {
	v := newVolume(t, driver(t), raw(one))
	v.wantError(v.repair(), "no file system that Roost created")
	i, _ := parseID(v.id)
	v.must(v.d.Cluster.setMeta(t.Context(), i, imageInfo{ID: "kubernetes_pvc-1"}, metaFileSystem, "ext4"))
	v.must(volumetest.SetLock(v.id, volumetest.Lock{ID: "auto 1", Client: 7, Watching: true}))
	v.wantError(v.repair(), "in use by client.7")
	v.id = "kubernetes/--help"
	v.wantError(v.repair(), "not an RBD volume")
}

type writerFunc func()

func (f writerFunc) Write(b []byte) (int, error) { f(); return len(b), nil }

func TestKubeletRetriesDuringRepair(t *testing.T) {
	v := usedVolume(t, "ext4", 16*mib)
	v.release()
	var staged, unstaged error
	v.must(v.d.repair(t.Context(), v.id, testSnapshot,
		writerFunc(func() {
			staged = v.stage()
			unstaged = v.unstage()
		})))
	v.wantError(staged, "being repaired")
	v.must(unstaged)
}

func TestWrongOptionIsNoDamage(t *testing.T) {
	needDevices(t)
	v := newVolume(t, driver(t), writer(one))
	v.how.GetMount().MountFlags = []string{"misspelled"}
	v.wantError(v.stage(), "cannot mount")
	v.wantFault("")
}

func TestLostClientIsReported(t *testing.T) {
	v := usedVolume(t, "ext4", 16*mib)
	devices, err := v.d.Cluster.devices(t.Context())
	v.must(err)
	v.must(v.d.Cluster.detach(t.Context(), devices[0], true))
	defer v.release()
	v.wantFault(health.Failed)
}

func TestBlockSize(t *testing.T) {
	for size, want := range map[int64]string{4 * mib: "1024", 16 * mib: "4096", 256 * mib: "4096"} {
		v := &vol{t: t}
		file := filepath.Join(t.TempDir(), "image")
		v.must(os.WriteFile(file, nil, 0o600))
		v.must(os.Truncate(file, size))
		v.must(formatExt4(file, size))
		out, err := exec.Command("dumpe2fs", "-h", file).Output()
		text := strings.Join(strings.Fields(string(out)), " ")
		if !strings.Contains(text, "Block size: "+want) || !strings.Contains(text, "has_journal") {
			t.Errorf("%d bytes: %s: %v", size, out, err)
		}
	}
}
