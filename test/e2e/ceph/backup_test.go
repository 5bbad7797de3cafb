package ceph

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/spec"
)

// backupSteps back up the file system and the buckets, and restore them.
func (s *site) backupSteps() {
	s.T.Helper()
	b := &buckets{site: s}
	users := &cephUsers{site: s}
	s.Step("applications get users of Ceph", users.create)
	s.Step("write files of every kind", s.writeOddFiles)
	s.Step("a second user of S3 fills a bucket", b.fill)
	s.Step("back up files and buckets", s.enableBackups)
	s.Step("data without backups is reported, and nothing else", s.reportUnsaved)
	s.Step("a change with the former size and time is saved, and nothing else is read", s.backUpChange)
	s.Step("files are restored beside the original and in place, but not while they are mounted", s.restoreFiles)
	s.Step("an image keeps its object size, and does not replace another one with its name", s.restoreImage)
	s.Step("a bucket is restored under a new name and in place", b.restore)
	s.Step("a bucket is locked until its interrupted restore has continued", b.continueRestore)
	s.Step("lost files, buckets and users are restored", b.restoreLost)
	s.Step("users of Ceph return with their keys and capabilities", users.restore)
	s.Step("turn backups off", func(ctx context.Context) error {
		return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = nil })
	})
}

func (s *site) enableBackups(ctx context.Context) error {
	const create = `rbd create --size 8M --object-size 1M volumes/reuse
		ceph fs subvolume create cephfs till --size 50000000`
	if err := s.Script(ctx, s.Controller, create); err != nil {
		return err
	}
	return s.EnableLocalBackups(ctx, "rbd/volumes/judge")
}

func (s *site) restoreImage(ctx context.Context) error {
	const item, image = "rbd/volumes/reuse", "volumes/reuse"
	const remove = "rbd snap purge --no-progress volumes/reuse; rbd rm --no-progress volumes/reuse"
	if err := s.Refused(ctx, []string{"exists already"}, "backup", "restore", item, "volumes/judge",
		"--dry-run"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, remove+"; rbd create --size 8M volumes/reuse"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"is now another item"}, "backup", "restore", item, "--replace",
		"--yes"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, remove); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", item, image); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", item, "--replace", "--yes"); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, "rbd info volumes/reuse | grep 'order 20'")
}

// reportUnsaved relies on the image and the options that earlier steps have created, which must not be reported.
func (s *site) reportUnsaved(ctx context.Context) error {
	const versions = "bucket/" + shop + "/versions"
	const add = `rados --pool volumes put plain /etc/os-release; ceph config set osd osd_scrub_load_threshold 0.7
		ceph osd pool set-quota volumes max_bytes 100G; rbd config pool set volumes rbd_qos_bps_limit 1000000000`
	const remove = `rados --pool volumes rm plain; ceph config rm osd osd_scrub_load_threshold
		ceph osd pool set-quota volumes max_bytes 0; rbd config pool remove volumes rbd_qos_bps_limit`
	if err := s.CheckUnsaved(ctx, versions); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, add); err != nil {
		return err
	}
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	if err := s.CheckUnsaved(ctx, "ceph/.config/osd_scrub_load_threshold", "ceph/.config/pool/volumes/quota",
		"ceph/.config/pool/volumes/rbd_qos_bps_limit", "ceph/volumes", versions); err != nil {
		return err
	}
	return s.Script(ctx, s.Controller, remove)
}

// withOddFiles runs a script with the function odd, and with CephFS mounted with ACLs.
func (s *site) withOddFiles(ctx context.Context, script string) error {
	conf, err := os.ReadFile(s.Path("access", "ceph.conf"))
	if err == nil && !strings.Contains(string(conf), "acl") {
		conf = append(conf, "\n[client]\nclient_acl_type = posix_acl\nfuse_default_permissions = false\n"...)
		err = os.WriteFile(s.Path("access", "ceph.conf"), conf, 0o600)
	}
	program, pathErr := filepath.Abs(s.Testdata("odd-files.py"))
	if err = cmp.Or(err, pathErr); err != nil {
		return err
	}
	return s.WithCephFS(ctx, "admin", `odd() { python3 '`+program+`' "$@"; }`+"\n"+script)
}

func (s *site) writeOddFiles(ctx context.Context) error {
	return s.withOddFiles(ctx, `mkdir mounted/odd; odd create mounted/odd
		python3 -c 'import os; os.setxattr("mounted/directory", "ceph.dir.pin", b"0")'`)
}

func (s *site) backUpChange(ctx context.Context) error {
	if err := s.withOddFiles(ctx, `cd mounted/odd; touch --reference a.text ../../time; printf changed! >a.text
		touch --reference ../../time a.text; cd ../..; odd print mounted/odd >saved`); err != nil {
		return err
	}
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "verify"); err != nil {
		return err
	}
	for item, want := range map[string]int64{"files/cephfs": 8, "bucket/" + shop: 0} {
		if b, err := s.NewestBackup(ctx, item); err != nil || b.Read != want || b.Size == 0 {
			return fmt.Errorf("the backup of %s is %+v: %w", item, b, err)
		}
	}
	return s.withOddFiles(ctx, `[ -z "$(ls mounted/.snap)" ]`)
}

func (s *site) restoreFiles(ctx context.Context) error {
	replace := []string{"backup", "restore", "files/cephfs", "--replace", "--yes"}
	if err := s.Refused(ctx, []string{"exists already"}, "backup", "restore", "files/cephfs", "odd"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"exists already"}, "backup", "restore", "files/cephfs", "odd",
		"--dry-run"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", "files/cephfs", "copy"); err != nil {
		return err
	}
	if err := s.withOddFiles(ctx, "odd print mounted/copy/odd | diff saved -; rm -r mounted/odd/a"); err != nil {
		return err
	}
	mounted, release := context.WithCancel(ctx)
	unmounted := make(chan error)
	go func() { unmounted <- s.withOddFiles(mounted, "touch ready; exec sleep infinity") }()
	err := s.Eventually(ctx, func() error { _, err := os.Stat(s.Path("access", "ready")); return err })
	if err == nil {
		err = s.Refused(ctx, []string{"is in use by client.admin"}, replace...)
	}
	release()
	<-unmounted
	if err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error { return s.Roost(ctx, replace...) }); err != nil {
		return err
	}
	if err := s.withOddFiles(ctx,
		"odd print mounted/odd | diff saved -; [ ! -e mounted/copy ]; rm -r mounted/replaced-*/copy mounted/replaced-*"); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "ceph fs subvolume info cephfs till | grep 50000000"); err != nil {
		return err
	}
	return s.withOddFiles(ctx, `python3 -c 'import os; assert os.getxattr("mounted/directory", "ceph.dir.pin") == b"0"'
			mkdir mounted/directory/.snap/monday`)
}

// loseFiles makes the file system look new. The last backup has a record of its snapshot.
func (s *site) loseFiles(ctx context.Context) error {
	return s.withOddFiles(ctx, `rmdir mounted/directory/.snap/monday; rm -r mounted/*
		python3 -c 'import os; os.removexattr("mounted", "trusted.roost.backup")'`)
}
