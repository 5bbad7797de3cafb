package allinone

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

const restorePage = "operate/backups.md"

// shop is a site of one host without internet, with a VM and an application.
type shop struct {
	*e2e.Site
	till  *till
	feeds *feeds
	disks []int64 // of a spare
	// local gives each machine a file system of its own. Local volumes would find no room on a computer whose disk is
	// 70 % full.
	local bool
}

// TestShop destroys a shop with Ceph.
func TestShop(t *testing.T) { openShop(t, "openstack/shop", true).restoreTwice() }

// TestShopWithoutCeph cuts the mains of a shop with local disks and volumes, and then destroys it.
func TestShopWithoutCeph(t *testing.T) {
	s := openShop(t, "openstack/shop-local", false)
	s.surviveOutages()
	s.backUp()
	s.restoreTwice()
}

// restoreTwice uses both ways of the manual. The second one restores a backup that the first spare has made.
func (s *shop) restoreTwice() {
	s.replace()
	s.backUp()
	s.restoreByNetwork()
}

// openShop installs a shop, and backs it up.
func openShop(t *testing.T, scenario string, withCeph bool) *shop {
	t.Helper()
	site := e2e.New(t, scenario)
	s := &shop{Site: site, till: &till{Site: site}, feeds: &feeds{Site: site}, local: !withCeph}
	machine := lab.Spec{Memory: 8 << 30, DiskFaults: s.local}
	flags := []string{"--personality", "all-in-one", "--kubernetes", "--openstack", "--ssh-key", s.AuthorizedKey()}
	components := []string{"kubernetes", "openstack-controller", "openstack-compute"}
	if withCeph {
		machine.Disks = []int64{20 << 30}
		s.disks = []int64{24 << 30}
		flags = append(flags, "--ceph", s.Disk(1), "--ceph-copies", "1")
		components = append(components, "ceph")
	}
	s.Build("1", "all-in-one")
	s.Step("build the images of the example chart", s.feeds.saveImages)
	s.MakeSingle(machine, flags...)
	s.BringUp(components...)
	s.Step("start an S3 server outside the site", s.StartS3)
	s.Step("install the example chart", s.feeds.install)
	s.Step("create a UEFI guest", s.till.create)
	s.Step("both respond", func(ctx context.Context) error {
		_, err := s.till.send(ctx, "read")
		if err != nil {
			return err
		}
		return s.feeds.check(ctx)
	})
	if withCeph {
		s.Step("the application returns to the snapshots from before an upgrade", s.feeds.restoreSnapshots)
	}
	s.Step("set up the backups, and keep the recovery kit, the root key and the release", s.fillSafe)
	s.backUp()
	return s
}

// fillSafe puts what a restore needs into the directory safe, under the names of the manual.
func (s *shop) fillSafe(ctx context.Context) error {
	if err := os.MkdirAll(s.Path("safe", "out"), 0o700); err != nil {
		return err
	}
	if err := s.SetUpBackups(ctx, s.Path("safe", "mysite.kit")); err != nil {
		return err
	}
	if err := os.Link(s.Path("site", "root.key"), s.Path("safe", "root.key")); err != nil {
		return err
	}
	return os.Symlink(s.Depot("1"), s.Path("safe", "out", "depot"))
}

func (s *shop) backUp() {
	s.Step("the guest and the application store data", s.store)
	s.Step("back them up", s.BackUpData)
}

func (s *shop) store(ctx context.Context) error {
	if err := s.till.write(ctx); err != nil {
		return err
	}
	return s.feeds.write(ctx)
}

func (s *shop) destroy() error {
	if err := s.Controller.SetCable(false); err != nil {
		return err
	}
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	return s.Controller.Remove()
}

func (s *shop) checkWorkloads() {
	s.Step("the guest boots, and has its record", s.till.check)
	s.Step("the application responds with its data", s.feeds.check)
}

// replace restores the shop from a computer that has nothing but the safe.
func (s *shop) replace() {
	blocks := s.ManualBlocks(restorePage, "A site with one host")
	if !s.local { // the other variant restores the newest
		s.Step("a mistake is backed up, so the restore names an earlier time", func(ctx context.Context) error {
			blocks[1] = strings.TrimSpace(blocks[1]) + " --as-of " + time.Now().Format(time.RFC3339Nano)
			if err := s.feeds.writeMistake(ctx); err != nil {
				return err
			}
			return s.BackUpData(ctx)
		})
	}
	s.Step("the host is destroyed, and so is the admin's computer", func(context.Context) error {
		if err := s.destroy(); err != nil {
			return err
		}
		if err := os.RemoveAll(s.Path("site")); err != nil {
			return err
		}
		return os.RemoveAll(s.Path("config"))
	})
	s.Step("type the commands for a medium, and boot a spare with other hardware", func(ctx context.Context) error {
		_, err := s.Type(ctx, s.Path("safe"), blocks[0])
		if err != nil {
			return err
		}
		s.Controller, err = s.Lab.Add(lab.Spec{
			Name: "spare", Kind: lab.Container, Medium: s.Path("safe", "spare.iso"), Disks: s.disks, Memory: 8 << 30,
			DiskFaults: s.local,
		})
		if err != nil {
			return err
		}
		return s.Controller.PowerOn(ctx)
	})
	s.Step("type the command that replaces the host", func(ctx context.Context) error {
		out, err := s.Type(ctx, s.Path("safe"), blocks[1])
		if err != nil {
			return err
		}
		return checkOutput(out)
	})
	s.checkWorkloads()
}

// restoreByNetwork types the page's commands, with the MAC address and the disk of the spare for those of the example.
func (s *shop) restoreByNetwork() {
	block := s.ManualBlocks(restorePage, "By network boot")[0]
	s.Step("the host is destroyed again, and a third machine boots from the network", func(ctx context.Context) error {
		err := s.destroy()
		if err != nil {
			return err
		}
		m := e2e.Container("third", "1")
		m.Disks = s.disks
		m.Memory = 8 << 30
		m.DiskFaults = s.local
		s.Controller, err = s.Add(ctx, m)
		if err != nil {
			return err
		}
		return s.Controller.PowerOn(ctx)
	})
	s.Step("type the commands that restore the site", func(ctx context.Context) error {
		block = strings.ReplaceAll(block, "52:54:00:12:34:57", s.Controller.MAC())
		if len(s.disks) > 0 {
			block = strings.ReplaceAll(block, "/dev/disk/by-id/nvme-SPARE", s.Controller.DataID(0))
		} else { // as the page says
			block = regexp.MustCompile(`.*ceph.*\n`).ReplaceAllString(block, "")
		}
		out, err := s.Type(ctx, s.Path("safe"), block)
		if err != nil {
			return err
		}
		return checkOutput(out)
	})
	s.checkWorkloads()
}

// checkOutput demands that a restore reports the date of the data and the new SSH key, and gives no false advice.
func checkOutput(out string) (err error) {
	for text, want := range map[string]bool{
		"Data backup  20": true, "ssh-keygen -R " + lab.Controller: true,
		"may be lost": false, "did not come back": false, "leave or gone": false, "gone: true": false,
	} {
		if strings.Contains(out, text) != want {
			err = errors.Join(err, fmt.Errorf("the output has %q: %v, want %v", text, !want, want))
		}
	}
	return err
}
