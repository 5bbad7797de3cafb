package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestGrow takes a site of one host from the previous release to three hosts, and then removes the first. Its
// clients write from the first day to the last.
func TestGrow(t *testing.T) {
	s := start(t, "cluster-grow")
	s.kubernetes = true
	s.WithReleased(e2e.PreviousRelease, func() { s.Build("1", "kubernetes-ceph") })
	s.Build("2", "kubernetes-ceph-2")
	s.WithReleased(e2e.PreviousRelease, func() {
		s.installFirst(containers("2"))
		s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startAlone)
		s.Step("a claim holds a file", s.fillClaim)
	})
	s.Step("update to these sources", s.UpdateAll("2", first))
	s.Step("roll back to the previous release", s.RollBackComponents(s.components()...))
	s.Step("update again", func(ctx context.Context) error {
		if err := s.Roost(ctx, "host", "clear", first); err != nil {
			return err
		}
		return s.UpdateAll("2", first)(ctx)
	})
	s.Step("a pod finds the file in the claim, and writes to it", s.openClaim(first))
	s.Step("approve two more controllers, and name their disks", s.addHosts)
	s.Step("the site names the settings that it does not change", s.checkAdvice)
	s.Step("with three copies and an address, the site becomes redundant", s.makeRedundant)
	s.Step("the first host loses its power: all clients continue",
		s.sparing(s.except(first), "host lost", func(ctx context.Context) error {
			if err := s.powerOff(first); err != nil {
				return err
			}
			return s.awaitFailover(ctx, first)
		}))
	s.Step("forget the first host", func(ctx context.Context) error {
		if err := s.forget(ctx, first, "--wait"); err != nil {
			return err
		}
		if err := s.await(ctx, func() error { return s.checkNodes(ctx) }); err != nil {
			return err
		}
		return s.awaitSteady(ctx, time.Now(), nil)
	})
	s.Step("a pod on another host finds all that the claim held", s.openClaim(second))
	s.finish()
}

// startAlone starts the clients of a site of one host.
func (s *site) startAlone(ctx context.Context) error {
	if err := s.awaitHost(ctx, first, e2e.Ready(time.Time{}, s.components()...)); err != nil {
		return err
	}
	if err := s.fetchAccess(ctx); err != nil {
		return err
	}
	return s.startClients(ctx)
}

const oldFile = "written under the previous release"

// fillClaim writes a file system into the image of a claim.
func (s *site) fillClaim(ctx context.Context) error {
	if err := s.preparePods(ctx); err != nil {
		return err
	}
	if err := s.apply(ctx, "claim.yaml"); err != nil {
		return err
	}
	if _, err := s.stock(ctx, "", "kubectl", "wait", "--for=jsonpath={.status.phase}=Bound", "pvc/moved",
		e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := os.MkdirAll(s.Path("access", "claim"), 0o755); err != nil {
		return err
	}
	_, err := s.stock(ctx, oldFile, "sh", "-ec", `cat >claim/old; mke2fs -q -t ext4 -d claim claim.raw 64M
		rbd import --no-progress claim.raw volumes/claim; rbd export-diff --no-progress volumes/claim - |
		rbd import-diff --no-progress - "kubernetes/$(rbd ls kubernetes)"`)
	return err
}

// openClaim returns the step that starts a writer on a host, which must find what was in the claim.
func (s *site) openClaim(host string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.await(ctx, func() error { return s.checkHosts(ctx) }); err != nil {
			return err
		}
		if err := s.apply(ctx, "pinned.yaml", "HOST", host); err != nil {
			return err
		}
		if err := s.awaitWriter(ctx, host); err != nil {
			return err
		}
		acknowledged := s.ledger.ofKind(movedVolume).acknowledged()
		stored, err := s.stock(ctx, "", "kubectl", "exec", "on-"+host, "--",
			"/usr/bin/cat", "/volume/old", "/volume/records")
		if err != nil || !strings.HasPrefix(stored, oldFile) {
			return fmt.Errorf("the claim holds %.100q: %w", stored, err)
		}
		return s.compare(movedVolume, acknowledged, stored)
	}
}

func (s *site) addHosts(ctx context.Context) error {
	if err := s.join(ctx, second, third); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Ceph.Disks = append(c.Ceph.Disks, s.disk(second, 0), s.disk(third, 0))
	}); err != nil {
		return err
	}
	s.osds = 3
	return s.awaitHealthy(ctx)
}

// checkAdvice checks that growth has neither raised copies nor set addresses, and that the site recommends both.
func (s *site) checkAdvice(ctx context.Context) error {
	var config spec.SiteConfig
	if err := s.Query(ctx, &config, "site", "config"); err != nil {
		return err
	}
	if config.Ceph.Copies != 1 || len(config.Addresses) > 0 {
		return fmt.Errorf("the site has set copies to %d, and addresses to %v", config.Ceph.Copies, config.Addresses)
	}
	return s.await(ctx, func() error { // until then it reports that the data is moving to the new disks
		var out bytes.Buffer
		cmd := s.Command(ctx, "site", "status")
		cmd.Stdout = &out
		err := s.Run(cmd)
		for _, want := range []string{"copies", "addresses", "roost site config"} {
			if err == nil && !strings.Contains(out.String(), want) {
				return fmt.Errorf("roost site status does not name %q", want)
			}
		}
		fmt.Fprint(s.Out, out.String())
		return err
	})
}
