package command

import (
	"testing"

	"roost/appliance/api"
)

func TestDropOverriddenReason(t *testing.T) {
	const held = "held back by ceph-damaged on ceph, or go on with roost update resume --despite ceph-damaged"
	for kind, want := range map[string]string{"ceph-damaged": "", "host-offline": held} {
		u := &api.Update{State: api.Running, Reason: held, Despite: []string{kind}}
		if dropOverriddenReason(u); u.Reason != want {
			t.Errorf("despite %s: reason %q, want %q", kind, u.Reason, want)
		}
	}
}
