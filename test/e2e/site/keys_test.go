package site

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"roost/images/keys"
	"roost/test/e2e"
)

// TestKeyRotation replaces all keys of a site, while its worker misses the rotation and catches up afterwards.
func TestKeyRotation(t *testing.T) {
	s := start(t, "firmware/release-key")
	s.BuildEdge()
	s.Step("a wrong signature fails a build, and is neither cached nor published", s.buildWithFaultySigner)
	s.BuildRotation("edge", keys.Release, keys.DB, keys.Policy)
	s.MakeSite(e2e.Containers("1")[:2])
	s.InstallPair()
	untrusted := []string{"not trusted"}
	s.Step("the site refuses the new key at first", func(ctx context.Context) error {
		return s.Refused(ctx, untrusted, "release", "push", s.Depot("switch"))
	})
	for _, phase := range e2e.RotationPhases() {
		s.Step("only the controller takes the phase "+phase, func(ctx context.Context) error {
			if err := s.Roost(ctx, "update", "start", s.Depot(phase), "--only", "controller-0", "--wait"); err != nil {
				return err
			}
			return s.Refused(ctx, []string{"not all hosts"}, "keys", "rotate", "next", "--keys", s.RotationKeys(phase))
		})
	}
	s.Step("the site refuses the old key, and the worker the new one", func(ctx context.Context) error {
		if err := s.Refused(ctx, untrusted, "update", "start", "edge:11.0.0", "--force"); err != nil {
			return err
		}
		if err := s.Refused(ctx, untrusted, "release", "use", s.Digest("1")); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"roost release key trust"}, "update", "start", s.Digest("switch"),
			"--only", "worker-0", "--wait"); err != nil {
			return err
		}
		return s.Roost(ctx, "update", "abort")
	})
	set := s.RotationKeys("retire")
	s.Step("the worker catches up once the root key endorses the new key", func(ctx context.Context) error {
		if err := s.Roost(ctx, "release", "key", "trust", filepath.Join(set, "release.pub"),
			"--root-key", s.Path("site", "root.key")); err != nil {
			return err
		}
		if err := s.Roost(ctx, "update", "start", s.Digest("switch"), "--only", "worker-0", "--wait"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "update", "start", s.Digest("retire"), "--wait"); err != nil {
			return err
		}
		if err := s.AwaitRotation(ctx, "retire"); err != nil {
			return err
		}
		return s.Roost(ctx, "keys", "rotate", "next", "--keys", set)
	})
	s.Step("a revocation outlasts a rollback to an image with the old key", func(ctx context.Context) error {
		old, err := keys.Open(s.Fixture.Keys)
		if err != nil {
			return err
		}
		if err := s.Roost(ctx, "release", "key", "revoke", string(old.Signers().Release), "--yes"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "host", "rollback", "controller-0"); err != nil {
			return err
		}
		h, err := s.AwaitHost(ctx, "controller-0", s.Runs("switch"))
		if err == nil && len(h.Software.Keys.Release) != 1 {
			err = errors.New("the host trusts the old key again")
		}
		if err != nil {
			return err
		}
		if err := s.Roost(ctx, "release", "key", "list"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "release", "list", "-o", "wide"); err != nil {
			return err
		}
		return s.Refused(ctx, untrusted, "update", "start", s.Depot("introduce"), "--force")
	})
}

func (s *site) buildWithFaultySigner(ctx context.Context) (err error) {
	for _, use := range []string{keys.Policy, keys.DB, keys.Release} {
		set := s.Path("faulty-" + use)
		if err == nil {
			err = e2e.Tool(ctx, "cp", "--archive", s.Fixture.Keys, set)
		}
		if err == nil {
			err = os.Remove(set + "/" + use + ".key")
		}
		if err == nil {
			err = os.WriteFile(set+"/"+use+".command", []byte("echo"), 0o600)
		}
		for range 2 {
			if err == nil {
				err = s.Refused(ctx, []string{use + " key", "wrong signature"},
					"build", "roost:edge.yaml", "--version", "9", "--keys", set, "--depot", s.Path("faulty"))
			}
		}
	}
	if blobs, _ := filepath.Glob(s.Path("faulty", "blobs", "*", "*")); blobs != nil {
		return errors.New("the depot has " + blobs[0])
	}
	return err
}
