package volume

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"roost/test/scenario"
)

// TestSanity has the suite of the Container Storage Interface itself judge the driver, with file systems, raw devices
// and shared volumes.
func TestSanity(t *testing.T) {
	scenario.Require(t, "conformance/csi-sanity")
	needDevices(t)
	program := filepath.Join(t.TempDir(), "csi-sanity")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", program,
		"github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity")
	build.Dir = filepath.Join("..", "..", "..", "test", "tools", "sanity")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false", "GOWORK=off")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build csi-sanity: %v\n%s", err, out)
	}
	for _, kind := range []string{"mount", "block"} {
		t.Run("local-"+kind, func(t *testing.T) { checkLocalSanity(t, program, kind) })
	}
	for _, kind := range []string{"mount", "block", "shared"} {
		t.Run(kind, func(t *testing.T) {
			kind := kind
			parameters := "{}"
			if kind == "shared" {
				kind = "mount"
				parameters = poolParameter + ": " + sharedPool
			}
			d := driver(t)
			dir := t.TempDir()
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			socket := filepath.Join(dir, "csi.sock")
			class := filepath.Join(dir, "class.yaml")
			if err := os.WriteFile(class, []byte(parameters), 0o600); err != nil {
				t.Fatal(err)
			}
			go func() { ended <- d.Serve(ctx, socket, "") }()
			judge := exec.CommandContext(ctx, program, "-csi.endpoint=unix:"+socket, "-csi.testvolumeaccesstype="+kind,
				"-csi.mountdir="+filepath.Join(dir, "pod"),
				"-csi.stagingdir="+filepath.Join(dir, "staging"), "-csi.testvolumesize=16777216",
				"-csi.testvolumeexpandsize=33554432", "-ginkgo.no-color",
				"-csi.testvolumeparameters="+class)
			out, err := judge.CombinedOutput()
			if err != nil {
				t.Errorf("%v\n%s", err, out)
			} else {
				t.Logf("%s", out[max(0, len(out)-300):])
			}
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			if err := (Releaser{Cluster: d.Cluster, Log: d.Log}).Release(context.Background()); err != nil {
				t.Error(err)
			}
		})
	}
}
