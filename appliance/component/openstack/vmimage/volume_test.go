package vmimage

import (
	"os"
	"strings"
	"testing"
)

// fakeRBD puts a script in the place of rbd, and returns its path.
func fakeRBD(t *testing.T, script string) string {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if err := os.WriteFile(dir+"/rbd", []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	return dir + "/rbd"
}

func TestVolumeWritesDiff(t *testing.T) {
	rbd := fakeRBD(t, `case $* in *secret*) exit 1;; esac; { echo "$CEPH_ARGS"; cat; } >"$0.out"`)
	v, err := OpenVolume(t.Context(), "monitor", "client.cinder", "secret", "id")
	if err != nil {
		t.Fatal(err)
	}
	_, err = v.WriteAt([]byte("data"), 258)
	failure := v.Close()
	const want = "--key=secret\nrbd diff v1\nw\x02\x01\x00\x00\x00\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00datae"
	if got, _ := os.ReadFile(rbd + ".out"); err != nil || failure != nil || string(got) != want {
		t.Errorf("got %q, %v, %v", got, err, failure)
	}
}

func TestVolumeReportsLateFailure(t *testing.T) {
	fakeRBD(t, "cat >/dev/null; echo 'rbd: import-diff failed: (28) No space left on device' >&2; exit 28")
	v, err := OpenVolume(t.Context(), "monitor", "client.cinder", "secret", "id")
	if err == nil {
		err = v.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "No space left") {
		t.Errorf("got %v", err)
	}
}
