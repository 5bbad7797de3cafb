package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"os"

	"roost/appliance/spec"
)

const backupDir = "/var/lib/roost/control/outside"

func (s *Site) mountBackupDir(ctx context.Context) error {
	return s.Script(ctx, s.Controller, "mkdir -p "+backupDir+"; mount -t tmpfs tmpfs "+backupDir)
}

// EnableLocalBackups sends backups to a directory in the controller's memory, and waits for a run.
func (s *Site) EnableLocalBackups(ctx context.Context, exclude ...string) error {
	if err := s.mountBackupDir(ctx); err != nil {
		return err
	}
	if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		data := &spec.DataBackup{Directory: backupDir + "/data", Exclude: exclude}
		c.Backup = &spec.BackupTarget{Directory: backupDir, Data: data}
	}); err != nil {
		return err
	}
	return s.BackUpData(ctx)
}

// ReinstallFromDirectory replaces the only host with a blank one. It restores the site with nothing but the directory
// of its data and its root key.
func (s *Site) ReinstallFromDirectory(ctx context.Context) error {
	pack, err := s.Controller.Command(ctx, "tar", "-cC", backupDir, "data")
	if err != nil {
		return err
	}
	archive, err := pack.Output()
	config, _ := json.Marshal(map[string]any{"backup": spec.BackupTarget{Directory: s.Path("unused"),
		Data: &spec.DataBackup{Directory: s.Path("data")}}}) // it always encodes
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("data.tar"), archive, 0o600); err != nil {
		return err
	}
	if err := os.WriteFile(s.Path("target.yaml"), config, 0o600); err != nil {
		return err
	}
	if err := Tool(ctx, "tar", "-xC", s.Path(), "-f", s.Path("data.tar")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "export", s.Path("target.yaml"), "site/"+SiteName, s.Path("exported"),
		"--root-key", s.Path("site", "root.key")); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.Controller.Remove(); err != nil {
		return err
	}
	s.Controller, err = s.Lab.Add(s.Controller.Spec)
	if err != nil {
		return err
	}
	if err := s.seedController(ctx, advises("roost backup restore --all"),
		"--restore", s.Path("exported", "site.backup"), "--old-host-is-off"); err != nil {
		return err
	}
	unpack, err := s.Controller.Command(ctx, "tar", "-xC", backupDir)
	if err != nil {
		return err
	}
	if err := s.mountBackupDir(ctx); err != nil {
		return err
	}
	unpack.Stdin = bytes.NewReader(archive)
	return unpack.Run()
}
