package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestDaemonIsRecognizedAsSoonAsItIsSpawned(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	l, err := Up(t.Context(), Config{Name: "tspawn", Dir: filepath.Join(t.TempDir(), "tspawn")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Down() })
	for i := range 500 {
		cmd := exec.Command("tail", "-f", l.Path("tail.log"))
		if err := l.Spawn("tail", cmd); err != nil {
			t.Fatal(err)
		}
		pid := readPID(l.Path("tail.pid"), l.dir)
		cmd.Process.Kill()
		if pid != cmd.Process.Pid {
			t.Fatalf("daemon %d has PID %d, and the lab finds %d", i, cmd.Process.Pid, pid)
		}
	}
}
