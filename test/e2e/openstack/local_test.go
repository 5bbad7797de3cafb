package openstack

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"roost/appliance/lab"
)

// TestLocalRestore is like TestRestore, on a site without Ceph.
func TestLocalRestore(t *testing.T) {
	s := start(t, "openstack/local")
	s.Build("1", "cloud")
	flags := []string{"--personality", "all-in-one", "--openstack"}
	s.MakeSingle(lab.Spec{ExtraNICs: 1}, flags...)
	s.BringUp(cloudComponents()...)
	step := func(name string, steps ...func(context.Context) error) {
		s.Step(name, func(ctx context.Context) error { return inOrder(ctx, steps...) })
	}
	o := s.createOriginals(false)
	step("back them up", func(ctx context.Context) error { return s.EnableLocalBackups(ctx) },
		s.roost("backup verify"))
	o.restoreBeside()
	step("each VM is restored in its place, and equals what it was", o.restoreInPlace)
	step("back up again", o.record, s.roost("vm stop efi"), s.BackUpData)
	step("destroy the site, and install a blank host from its backup", s.ReinstallFromDirectory)
	step("OpenStack returns, and starts no VM without a disk", s.awaitHeldHypervisor, func(ctx context.Context) error {
		return s.Refused(ctx, []string{"restore --all"}, "backup", "run")
	})
	step("one command brings back the images and disks", s.restoreAll, s.BackUpData)
	step("each item equals its original", o.checkEntireSite)
	step("the image starts a new VM", s.roost("vm stop efi"), s.roost("vm create new --image sector"+smallVM),
		s.boots("new", 1))
	o.restoreAtAnotherSite(func(ctx context.Context) error {
		if err := s.installAnotherSite(ctx, cloudComponents(), flags...); err != nil {
			return err
		}
		return s.unpackBackups(ctx)
	}, s.restoreFromDirectory)
}

// foreignBackups is the directory in which a site has the repository of another.
const foreignBackups = "/var/lib/roost/control/foreign"

// unpackBackups gives the host the repository from which the first site was reinstalled.
func (s *site) unpackBackups(ctx context.Context) error {
	archive, err := os.Open(s.Path("data.tar"))
	if err != nil {
		return err
	}
	defer archive.Close()
	const script = `mkdir $0; mount -t tmpfs tmpfs $0; tar -xC $0`
	unpack, err := s.Controller.Command(ctx, "sh", "-ec", script, foreignBackups)
	if err != nil {
		return err
	}
	unpack.Stdin = archive
	return unpack.Run()
}

// restoreFromDirectory restores from that repository. The command needs it at the same path as the site, and gets its
// copy there in a mount namespace of its own.
func (s *site) restoreFromDirectory(ctx context.Context, item, name string) error {
	const dir = foreignBackups + "/data"
	restore := s.Command(ctx, "backup", "restore", item, name, "--from", dir, "--root-key", s.Path("first", "root.key"))
	const script = `mount -t tmpfs tmpfs /var/lib; mkdir -p ` + dir + `; mount --bind "$0" ` + dir + `; exec "$@"`
	cmd := exec.CommandContext(ctx, "unshare", append([]string{"--mount", "sh", "-ec", script, s.Path("data")},
		restore.Args...)...)
	cmd.Env = restore.Env
	cmd.Stdout = s.Output()
	cmd.Stderr = s.Output()
	return s.Run(cmd)
}
