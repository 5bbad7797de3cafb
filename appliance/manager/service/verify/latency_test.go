package verify

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func writeTree(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestUnclaimed(t *testing.T) {
	service := []int{0, 1}
	sharingPod := []int{0, 1, 4, 5, 6}
	exclusivePod := []int{2, 3}
	vCPU := []int{6}
	got := unclaimed([]int{2, 3, 4, 5, 6}, [][]int{service, sharingPod, exclusivePod, vCPU})
	if !slices.Equal(got, []int{4, 5}) {
		t.Errorf("got %v, want 4 and 5", got)
	}
}

func TestPinnableThreads(t *testing.T) {
	const pods = "sys/fs/cgroup/kubepods.slice/"
	root := writeTree(t, map[string]string{
		"sys/fs/cgroup/cgroup.threads":                            "2\n",
		"sys/fs/cgroup/machine.slice/vm/vcpu0/cgroup.threads":     "10\n",
		pods + "kubepods-pod1.slice/a.scope/cgroup.threads":       "20\n21\n",
		pods + "kubepods-burstable.slice/b.scope/cgroup.threads":  "30\n",
		pods + "kubepods-besteffort.slice/c.scope/cgroup.threads": "40\n",
	})
	if got := pinnableThreads(root); !slices.Equal(got, []int{20, 21, 10}) {
		t.Errorf("got %v", got)
	}
}

// TestLatencyWithoutIsolation has no machine, which a measurement would need.
func TestLatencyWithoutIsolation(t *testing.T) {
	c := &spec.Config{}
	c.CPU = spec.CPUAllocation{Platform: "0", Isolate: true}
	a := &Agent{
		Root:   writeTree(t, map[string]string{"sys/devices/system/cpu/online": "0-3\n"}),
		Config: func() *spec.Config { return c },
	}
	out, err := a.measureLatency(t.Context())
	if err == nil {
		t.Fatalf("measured %+v", out)
	}
	out.Error = err.Error()
	r := judgeLatency(out)
	if r.Status != api.CheckFailed || !strings.Contains(r.Detail, "none instead of 1-3") ||
		!strings.Contains(r.Remedy, "Restart") {
		t.Errorf("got %+v", r)
	}
}
