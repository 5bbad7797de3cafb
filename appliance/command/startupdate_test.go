package command

import (
	"errors"
	"os"
	"testing"

	"roost/appliance/api"
)

func TestIsDepot(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.Mkdir("depot", 0o700), os.Mkdir("edge:2", 0o700), os.WriteFile("edge.roost", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for ref, want := range map[string]bool{
		"depot": true, "edge.roost": true, "out/depot": true, "oci:depot": true, "archive:other.roost": true,
		"missing": false, "edge:2": false, "sha256:00": false,
	} {
		if got := isDepot(ref); got != want {
			t.Errorf("isDepot(%q) = %t", ref, got)
		}
	}
}

func TestDropOverriddenReason(t *testing.T) {
	const held = "held back by ceph-damaged on ceph, or go on with roost update resume --despite ceph-damaged"
	for kind, want := range map[string]string{"ceph-damaged": "", "host-offline": held} {
		u := &api.Update{State: api.Running, Reason: held, Despite: []string{kind}}
		if dropOverriddenReason(u); u.Reason != want {
			t.Errorf("despite %s: reason %q, want %q", kind, u.Reason, want)
		}
	}
}
