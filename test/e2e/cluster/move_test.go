package cluster

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestMove updates Kubernetes and Ceph on three hosts, and moves them to two other subnets, while clients write. The
// site has no OpenStack, whose migrations would give pods more time to move during the update.
func TestMove(t *testing.T) {
	s := start(t, "addresses/cluster")
	subnet := e2e.Subnet
	staging := subnet(77, spec.RoleManagement, spec.RoleProvisioning)
	management := subnet(78, staging.Roles...)
	storage := subnet(79, spec.RoleStorage)
	s.kubernetes = true
	s.Build("1", "kubernetes-ceph")
	s.Build("2", "kubernetes-ceph-2")
	s.installFirst(containers("1"))
	s.Step("the site adopts its subnet", s.ApplySubnets("", staging))
	s.growToThree()
	s.Step("clients write to RBD, CephFS, S3 and the Kubernetes API", s.startClients)
	s.Step("pods write to volumes, and call a service", s.startPods)
	s.Step("push release 2", func(ctx context.Context) error { return s.Publish(ctx, "2") })
	s.Step("update all hosts: no request to the service fails", s.update)

	began := time.Now()
	s.Step("the hosts get two more subnets",
		s.sparing(s.hosts, "new subnets", s.ApplySubnets("", staging, subnet(78), subnet(79))))
	s.Step("the roles and the site's address move there", s.sparing(s.hosts, "move", func(ctx context.Context) error {
		const address = "10.78.0.10"
		if err := s.SetSubnets(ctx, address, subnet(77), management, storage); err != nil {
			return err
		}
		s.movedTo.Store(new(address))
		return s.followMove(ctx)
	}))
	s.Step("the former subnet is removed", s.sparing(s.hosts, "removal", func(ctx context.Context) error {
		if err := s.ApplySubnets("", management, storage)(ctx); err != nil {
			return err
		}
		s.Figure("from the first change until the former subnet is removed", e2e.Since(began))
		if err := s.awaitHealed(ctx); err != nil {
			return err
		}
		return s.checkSubnets(ctx)
	}))
	s.loseAll(s.powerCut(), time.Second, s.hosts...)
	s.finish()
}

// TestMoveAlone moves a site of one host, whose monitor cannot leave and join again.
func TestMoveAlone(t *testing.T) {
	s := start(t, "addresses/ceph")
	subnet := e2e.Subnet
	management := subnet(78, spec.RoleManagement)
	storage := subnet(79, spec.RoleStorage)
	s.Build("1", "ceph")
	s.installFirst(containers("1"))
	s.Step("the site adopts its subnet, and gets two more",
		s.ApplySubnets("", subnet(77, spec.RoleManagement), subnet(78), subnet(79)))
	s.Step("clients write to RBD, CephFS and S3", s.startAlone)
	s.stopWriter() // it would not find the monitor
	s.Step("the roles move", s.ApplySubnets("", subnet(77), management, storage))
	s.Step("the former subnet is removed", s.ApplySubnets("", management, storage))
	s.Step("after a cold start, clients write again", func(ctx context.Context) error {
		began := time.Now()
		if err := s.fetchAccess(ctx); err != nil {
			return err
		}
		if err := s.powerOff(first); err != nil {
			return err
		}
		if err := s.powerOn(ctx, first); err != nil {
			return err
		}
		if err := s.awaitHost(ctx, first, e2e.Ready(began, "ceph")); err != nil {
			return err
		}
		if err := s.startWriter(ctx); err != nil {
			return err
		}
		if err := s.awaitSteady(ctx, time.Now(), nil); err != nil {
			return err
		}
		return s.checkSubnets(ctx)
	})
	s.finish()
}

// followMove waits for the end of a move. It gives the external clients each new set of monitors.
func (s *site) followMove(ctx context.Context) error {
	monitors := ""
	return s.await(ctx, func() error {
		moved := s.CheckMoved(ctx)
		status, err := s.SiteStatus(ctx)
		if err == nil && status.Placement != nil && status.Placement.MonHost() != monitors {
			if err = s.fetchAccess(ctx); err == nil {
				monitors = status.Placement.MonHost()
			}
		}
		return errors.Join(moved, err)
	})
}

// checkSubnets checks that Ceph and Kubernetes themselves list only addresses in the subnets of their roles.
func (s *site) checkSubnets(ctx context.Context) error {
	commands := map[string]string{"ceph mon dump": "10.79.", "ceph osd info": "10.79.", "ceph fs dump": "10.79."}
	if s.kubernetes {
		commands["kubectl get nodes -o wide"] = "10.78."
		commands["kubectl get endpointslice kubernetes"] = "10.78."
	}
	for command, want := range commands {
		out, err := s.stock(ctx, "", strings.Fields(command)...)
		if found := slices.Compact(labSubnets.FindAllString(out, -1)); !slices.Equal(found, []string{want}) {
			return errors.Join(err, fmt.Errorf("%s prints %s; want addresses in %s0.0/24", command, out, want))
		}
	}
	return nil
}

var labSubnets = regexp.MustCompile(`\b10\.7[7-9]\.`)
