package spec

import (
	"slices"
	"strings"
	"testing"
)

func TestStoredExclusionsAreValidInPreviousRelease(t *testing.T) {
	written := []string{"registry/registry.example/ci", "state", "ceph", "vm/test-*", "files/.other"}
	data := &DataBackup{Directory: writableDir + "data", Exclude: written}
	stored, err := (&BackupTarget{Data: data}).keepPassword(nil)
	if err != nil || stored.Data.validate(stored) != nil {
		t.Fatal(err, stored.Data.validate(stored))
	}
	for _, entry := range stored.Data.Exclude {
		if kind, _, _ := strings.Cut(entry, "/"); kind != DataVM && kind != DataFiles {
			t.Errorf("release 0.4 refuses %s", entry)
		}
	}
	for name, want := range map[string]bool{
		"registry/registry.example/ci/web": true, "registry/registry.example/web": false, "state/c1/var/lib/db": true,
		"ceph/.users": true, "files/cephfs": false,
	} {
		if stored.Data.Excludes(name) != want {
			t.Errorf("whether %s is excluded should be %t", name, want)
		}
	}
	if shown := stored.public().Data.Exclude; !slices.Equal(shown, written) {
		t.Errorf("the site shows %q", shown)
	}
}
