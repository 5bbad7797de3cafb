package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// CheckCeph waits until the stock client reports a healthy cluster, which a host that is ready does not imply. It then
// asks ceph-volume for the disks.
func (s *Site) CheckCeph(ctx context.Context) error {
	if err := s.Eventually(ctx, func() error {
		if health, err := s.Exec(ctx, s.Controller, "ceph health"); err != nil || health != "HEALTH_OK" {
			return fmt.Errorf("ceph says %q: %w", health, err)
		}
		return nil
	}); err != nil {
		return err
	}
	list, err := s.Exec(ctx, s.Controller, "ceph-volume raw list")
	if err == nil && strings.Count(list, `"osd_id"`) < 3 {
		err = fmt.Errorf("ceph-volume sees %s", list)
	}
	return err
}

// FetchCeph writes the admin's access to Ceph into the directory access. It uses their personal key
// to export that of client.admin, which Ceph's libraries use by default.
func (s *Site) FetchCeph(ctx context.Context) error {
	if err := s.Roost(ctx, "ceph", "access", "--dir", s.Path("access")); err != nil {
		return err
	}
	const export = `[ -s ceph.client.admin.keyring ] && exit
		. ./ceph.env
		key=$(ceph --connect-timeout 15 auth get client.admin)
		echo "$key" >ceph.client.admin.keyring`
	return s.Eventually(ctx, func() error { return s.StockScript(ctx, export) })
}

// StockScript runs a script with [Site.Stock]. It can source the files that roost wrote below the directory access.
func (s *Site) StockScript(ctx context.Context, script string) error {
	relocate := `. () { eval "$(sed "s|` + s.Path("access") + `|/tmp|" "$1")"; }; `
	cmd, err := s.Stock(ctx, "bash", "-ec", relocate+script)
	if err != nil {
		return err
	}
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := s.Run(cmd); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out.String())
	}
	return nil
}

// WithCephFS mounts the file system for a script, as a user whose keyring is in the directory access. ceph-fuse
// remounts what it has mounted, which the kernel refuses where mount uses the new system calls.
func (s *Site) WithCephFS(ctx context.Context, user, script string) error {
	const mount = `
		mkdir -p mounted
		export LIBMOUNT_FORCE_MOUNT2=always
		ceph-fuse --conf ceph.conf --keyring ceph.client.%[1]s.keyring --id %[1]s --client_mountpoint / mounted >/dev/null
		`
	_, err := s.Client(ctx, fmt.Sprintf(mount, user)+script+"\nsync --file-system mounted")
	// The script may have been killed, and the cluster may not answer.
	unmounted := Tool(context.WithoutCancel(ctx), "umount", "--force", "--lazy", s.Path("access", "mounted"))
	return errors.Join(err, unmounted)
}
