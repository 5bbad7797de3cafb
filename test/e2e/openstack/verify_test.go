package openstack

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"roost/appliance/api"
)

// verifyWorkloads runs roost site verify while neither a pod nor a VM can start, and then while both can.
func (s *site) verifyWorkloads(ctx context.Context) error {
	change := func(quota, service string) error {
		_, err := s.Kubectl(ctx, "", strings.Fields("--namespace kube-system "+quota)...)
		if err != nil {
			return err
		}
		return s.openstack(ctx, nil, "compute", "service", "set", service, "controller-0", "nova-compute")
	}
	verify := func(want api.CheckStatus) error {
		_, err := s.Verify(ctx, map[string]api.CheckStatus{"controller-0 pod": want, "controller-0 vm": want})
		return err
	}
	if err := change("create quota none --hard persistentvolumeclaims=0", "--disable"); err != nil {
		return err
	}
	if err := verify(api.CheckFailed); err != nil {
		return err
	}
	if err := change("delete quota none", "--enable"); err != nil {
		return err
	}
	if err := verify(api.CheckPassed); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		left, err := s.Kubectl(ctx, "", "get", "pods,pvc,pv", "--all-namespaces")
		for _, list := range []string{"server list --all-projects", "image list --private", "flavor list --all"} {
			out, failed := s.openstackText(ctx, strings.Fields(list)...)
			left += out
			err = errors.Join(err, failed)
		}
		if strings.Contains(left, "roost-verify") {
			return fmt.Errorf("a test workload remains: %s", left)
		}
		return err
	})
}
