package openstack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// restoreVM turns backups of data on, and restores the VM "till", whose disk has counted five boots.
func (s *site) restoreVM(ctx context.Context) error {
	if err := s.EnableLocalBackups(ctx, "image/*", "rbd"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", "vm/till", "twin"); err != nil {
		return err
	}
	if err := s.awaitBoot(ctx, "twin", 6); err != nil {
		return err
	}
	if err := s.refuseRestoredVM(ctx, "twin"); err != nil {
		return err
	}
	return s.verbs(ctx, "delete twin --yes")
}

// backUpDebian backs the running VM "debian" up twice, and then turns backups of data off.
func (s *site) backUpDebian(ctx context.Context) error {
	var list api.DataBackups
	err := s.BackUpData(ctx)
	if err == nil {
		err = s.Query(ctx, &list, "backup", "list", "vm/debian")
	}
	if err != nil || len(list.Items) == 0 {
		return cmp.Or(err, errors.New("the VM has no backup"))
	}
	first := list.Items[0]
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "verify", "vm/debian"); err != nil {
		return err
	}
	if err := s.Query(ctx, &list, "backup", "list", "vm/debian"); err != nil {
		return err
	}
	second := list.Items[0]
	s.Figure("MiB read by the first and the second backup", fmt.Sprint(first.Read>>20, " and ", second.Read>>20))
	files := []string{"libvirt.xml", "nvram.gz", "openstack.json", "rbd.json", "tpm.gz"}
	if second.Consistency != api.ConsistencyFrozen || second.Read > first.Read/2 || !slices.Equal(second.Files, files) {
		return fmt.Errorf("the second backup is %+v, want a frozen increment with UEFI variables and TPM", second)
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = nil })
}
