package openstack

import (
	"context"
	"strings"
)

// removeOperator lets a second operator use Ceph and OpenStack with the rights of the role, and then removes them.
func (s *site) removeOperator(ctx context.Context) error {
	const source = ". carol/ceph.env; . carol/openrc; "
	file := s.Path("carol.json")
	dir := s.Path("access", "carol")
	if err := s.Roost(ctx, "operator", "add", "carol", "--role", "operator", "--file", file); err != nil {
		return err
	}
	if err := s.Roost(ctx, "--site", file, "ceph", "access", dir); err != nil {
		return err
	}
	if err := s.Roost(ctx, "--site", file, "openstack", "credentials", dir); err != nil {
		return err
	}
	script := func(lines ...string) func() error {
		return func() error { return s.StockScript(ctx, source+strings.Join(lines, "\n")) }
	}
	if err := s.Eventually(ctx, script("rbd ls volumes", "openstack token issue")); err != nil {
		return err
	}
	if err := script("ceph auth ls 2>&1 | grep 'access denied'", "openstack user list 2>&1 | grep 403",
		"openstack server list")(); err != nil {
		return err
	}
	if err := s.Roost(ctx, "operator", "remove", "carol"); err != nil {
		return err
	}
	return s.Eventually(ctx, script("rbd ls volumes 2>&1 | grep -i 'permission denied'",
		"openstack token issue 2>&1 | grep 401"))
}
