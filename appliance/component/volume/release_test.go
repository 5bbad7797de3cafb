package volume

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// TestPodsAreToldToEnd: what still runs when volumes are given back gets SIGTERM, in whichever cgroup of the pods it
// is.
func TestPodsAreToldToEnd(t *testing.T) {
	pods := t.TempDir()
	scope := filepath.Join(pods, "kubepods-besteffort.slice", "cri-containerd-1.scope")
	if err := os.MkdirAll(scope, 0o755); err != nil {
		t.Fatal(err)
	}
	program := exec.Command("sleep", "100")
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = program.Process.Kill() }()
	if err := os.WriteFile(filepath.Join(scope, "cgroup.procs"), fmt.Appendf(nil, "%d\n", program.Process.Pid),
		0o644); err != nil {
		t.Fatal(err)
	}
	Releaser{Pods: pods, Log: slog.New(slog.DiscardHandler)}.terminate()
	var exit *exec.ExitError
	if err := program.Wait(); !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("the program ended with %v", err)
	}
}
