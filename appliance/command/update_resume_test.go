package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
)

func TestDropOverriddenReason(t *testing.T) {
	const held = "held back by ceph-damaged on ceph, or go on with roost update resume --despite ceph-damaged"
	for kind, want := range map[string]string{"ceph-damaged": "", "host-offline": held} {
		u := &api.Update{State: api.Running, Reason: held, BlockedBy: "ceph-damaged", Despite: []string{kind}}
		dropOverriddenReason(u)
		if u.Reason != want {
			t.Errorf("despite %s: reason %q, want %q", kind, u.Reason, want)
		}
	}
}

func TestResumeCannotSkipRelease(t *testing.T) {
	for _, test := range []struct {
		running, version string
		refused          bool
	}{{release03, "5", true}, {release03, "4", false}, {release04, "5", false}} {
		s := newEarlierSite(t, test.running)
		out, _, err := s.execute(Release(), "push", s.source, "--release", test.version)
		s.check(err)
		digest := out[strings.Index(out, "sha256:") : len(out)-1]
		s.responses["/v1/updates/latest"] = `{"id": "1", "state": "paused", "release": {"digest": "` + digest + `"}}`
		for _, args := range [][]string{{"resume"}, {"resume", "--now", "--despite", "host-offline"}} {
			s.changes = nil
			_, _, err := s.execute(Update(), args...)
			refused := api.Conflict.In(err) && strings.Contains(err.Error(), images.ErrSkippedRelease.Error()) &&
				strings.Contains(err.Error(), "roost update abort")
			if refused != test.refused || !refused && err != nil {
				t.Errorf("%+v, %v: %v", test, args, err)
			}
			if sent := len(s.changes) > 0; sent == test.refused {
				t.Errorf("%+v, %v: the site has received the requests %v", test, args, s.changes)
			}
		}
	}
}
