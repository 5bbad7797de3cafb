package openstack

import (
	"context"
	"errors"
	"os"
	"regexp"
	"testing"

	"roost/appliance/lab"
)

// TestReplace replaces the host of a VM that writes during its backup, without a hub.
func TestReplace(t *testing.T) {
	s := start(t, "openstack/replace")
	s.Build("1", "cloud-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{20 << 30}},
		"--personality", "all-in-one", "--openstack", "--ceph", s.Disk(1), "--ceph-copies", "1")
	s.BringUp(append(cloudComponents(), "ceph")...)
	s.Step("start an S3 server outside the site", s.StartS3)
	s.Step("declare a network", func(ctx context.Context) error {
		return s.configureOpenStack(ctx, `{"networks": {"yard": {"subnet": "192.168.9.0/24"}}}`)
	})
	l := &ledger{site: s}
	s.Step("a VM writes numbered records", l.create)
	s.Step("back it up", func(ctx context.Context) error { return inOrder(ctx, s.EnableBackups, l.backUp) })
	s.Step("replace the host by a spare with another NIC and disk", s.replaceHost)
	s.Step("the VM runs, and finds every record that it had written before the backup", l.check)
}

func (s *site) replaceHost(ctx context.Context) (err error) {
	iso := s.Path("release.iso")
	medium := s.Path("spare.iso")
	err = s.Controller.SetCable(false)
	if err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.Controller.Remove(); err != nil {
		return err
	}
	if err := s.ExportBackup(ctx, "site/demo", s.Path("saved")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "image", "iso", s.Depot("1"), iso, "--release", s.Digest("1")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "medium", s.Path("site"), iso, medium); err != nil {
		return err
	}
	if err := os.Remove(iso); err != nil {
		return err
	}
	s.Controller, err = s.Lab.Add(lab.Spec{
		Name: "spare", Kind: lab.Container, Medium: medium, Disks: []int64{24 << 30}, Memory: 8 << 30,
	})
	if err != nil {
		return err
	}
	var found [][]byte
	err = s.Controller.PowerOn(ctx)
	if err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		console, _ := os.ReadFile(s.Controller.ConsoleLog())
		found = regexp.MustCompile(`Fingerprint +([a-z ]+)\r`).FindSubmatch(console)
		if found == nil {
			return errors.New("the spare shows no fingerprint")
		}
		return nil
	}); err != nil {
		return err
	}
	return s.Roost(ctx, "site", "replace", s.Path("site"), "--backup", s.Path("saved", "site.backup"),
		"--machine", string(found[1]), "--old-host-is-off", "--yes", "--wait")
}
