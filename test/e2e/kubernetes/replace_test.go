package kubernetes

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// shop is a one-host site behind NAT. Commands run in its network, except roost site replace.
type shop struct {
	*databases
	outside    *lab.Lab
	old, spare *lab.Machine
	words      string // fingerprint of the spare
}

// TestReplace replaces the host of two databases through the hub, and lets it return.
func TestReplace(t *testing.T) {
	s := &shop{databases: &databases{start(t, "kubernetes/replace"), map[string]int{}}}
	s.Build("1", "kubernetes-postgres")
	s.Step("start a hub, and a network behind NAT", s.makeLabs)
	s.BringUp("ceph", "kubernetes")
	s.Step("the site joins the fleet, which keeps its root key", s.join)
	s.Step("an S3 server starts outside the site", s.StartS3)
	s.Step("PostgreSQL runs in a pod and in a service group", s.create)
	s.Step("their rows are backed up, and the hub gets a backup of the site", s.save)
	s.Step("a spare with another NIC and other disks boots the fleet's medium", s.bootSpare)
	s.Step("it replaces no host that is connected, or not confirmed as off", s.refuse)
	s.Step("one command restores every row, although it is interrupted", s.replace)
	s.Step("the old host returns, stops its workloads, and leaves the network", s.returnOld)
	s.Step("after a restart, it runs no workload and no backup", s.restartOld)
	s.Step("the replacement is undone, and the old host has its newer rows", s.undo)
}

func (s *shop) makeLabs(ctx context.Context) (err error) {
	s.Name = s.Name[:7] // the site's lab appends its number
	if err := s.MakeLab(ctx); err != nil {
		return err
	}
	s.outside = s.Lab
	s.T.Cleanup(func() { s.Lab = s.outside })
	inside, err := s.Lab.AddSite(ctx, 1, lab.Uplink{})
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "hub", "init", s.Path("hub"), "--name", "lab", "--url",
		"https://"+lab.PublicAddress+":8443", "--fleet-key", s.Path("fleet.key")); err != nil {
		return err
	}
	if err := s.StartHub(); err != nil {
		return err
	}
	host := e2e.Container("c1", "1")
	s.Lab = inside
	host.Disks = []int64{5 << 30}
	host.Memory = 6 << 30
	s.old, err = s.Add(ctx, host)
	if err != nil {
		return err
	}
	s.Controller = s.old
	return s.InitSite(ctx, "--gateway", lab.Gateway, "--ceph", s.old.DataID(0), "--ceph-copies", "1", "--kubernetes")
}

func (s *shop) join(ctx context.Context) error {
	if err := s.ChangeHost(ctx, "controller-0", func(c *spec.Config) {
		c.PXE = "off"
		c.Range = ""
	}); err != nil {
		return err
	}
	if err := s.Roost(ctx, "hub", "charter", "--fleet-key", s.Path("fleet.key"), "--yes",
		"--add-recovery-key", s.Path("recovery.key")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "join", "--group", "shops"); err != nil {
		return err
	}
	return s.Roost(ctx, "fleet", "root-key", "store", e2e.SiteName, s.Path("site", "root.key"))
}

func (s *shop) insert(ctx context.Context) error {
	const sql = "insert into ledger (n) select generate_series(1, 100)"
	_, pod := s.query(ctx, podItem, sql)
	_, service := s.query(ctx, serviceItem, sql)
	return errors.Join(pod, service)
}

func (s *shop) hasRows(ctx context.Context, want int) error {
	for _, item := range []string{serviceItem, podItem} {
		if rows, err := s.count(ctx, item, 0); err != nil || rows != want {
			return fmt.Errorf("%s has %d rows, want %d: %v", item, rows, want, err)
		}
	}
	return nil
}

func (s *shop) awaitHub(ctx context.Context, want func(*api.FleetSite) bool) error {
	return s.Poll(ctx, 3*time.Second, func() error {
		var listed api.FleetSite
		if err := s.Query(ctx, &listed, "fleet", "show", e2e.SiteName); err != nil || !want(&listed) {
			return fmt.Errorf("the site is %s, with the backups %v: %v", listed.State, listed.Backups, err)
		}
		return nil
	})
}

func isSilent(s *api.FleetSite) bool { return s.State == api.SiteSilent }

func (s *shop) save(ctx context.Context) error {
	var status api.DataBackupStatus
	if err := s.insert(ctx); err != nil {
		return err
	}
	if err := s.EnableBackups(ctx); err != nil {
		return err
	}
	if err := s.Query(ctx, &status, "backup", "status"); err != nil {
		return err
	}
	if err := s.insert(ctx); err != nil {
		return err
	}
	return s.awaitHub(ctx, func(listed *api.FleetSite) bool {
		return len(listed.Backups) > 0 && listed.Backups[0].Created.After(status.Run.Ended)
	})
}

func (s *shop) bootSpare(ctx context.Context) (err error) {
	iso := s.Path("release.iso")
	medium := s.Path("spare.iso")
	if err := s.Roost(ctx, "image", "iso", s.Depot("1"), iso, "--release", s.Digest("1")); err != nil {
		return err
	}
	if err := s.Roost(ctx, "fleet", "medium", iso, medium); err != nil {
		return err
	}
	if err := os.Remove(iso); err != nil {
		return err
	}
	if err := s.Lab.StartDHCP(); err != nil {
		return err
	}
	s.spare, err = s.Lab.Add(lab.Spec{
		Name: "spare", Kind: lab.Container, Medium: medium, Disks: []int64{1 << 30, 6 << 30}, Memory: 6 << 30,
	})
	if err != nil {
		return err
	}
	if err := s.spare.PowerOn(ctx); err != nil {
		return err
	}
	return s.Poll(ctx, 2*time.Second, func() error {
		var machines []api.WaitingMachine
		if err := s.Query(ctx, &machines, "fleet", "machines"); err != nil || len(machines) == 0 {
			return fmt.Errorf("no machine waits at the hub: %v", err)
		}
		s.words = machines[0].Fingerprint
		return nil
	})
}

func (s *shop) verb(flags ...string) []string {
	return append([]string{
		"site", "replace", e2e.SiteName, "--machine", s.words, "--recovery-key", s.Path("recovery.key"), "--yes",
	}, flags...)
}

// unplug powers a container off. Its network namespace would answer ARP until its last socket has timed out.
func unplug(m *lab.Machine) error {
	defer m.SetCable(false) // fails if the namespace is gone
	return m.PowerOff()
}

func (s *shop) refuse(ctx context.Context) error {
	if err := s.Refused(ctx, []string{"is connected"}, s.verb("--old-host-is-off")...); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"is running"}, "site", "replace", s.Path("site"), "--backup",
		os.DevNull); err != nil {
		return err
	}
	if err := unplug(s.old); err != nil {
		return err
	}
	if err := s.awaitHub(ctx, isSilent); err != nil {
		return err
	}
	return s.Refused(ctx, []string{"Data backup  20", "erase disk " + s.spare.DataID(1), "--old-host-is-off"},
		s.verb()...)
}

// interrupter cancels a command when it prints a text.
type interrupter struct {
	at     string
	cancel func()
}

func (i interrupter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(i.at)) {
		i.cancel()
	}
	return len(b), nil
}

func (s *shop) replace(ctx context.Context) error {
	began := time.Now()
	s.Controller = s.spare
	run := func(until string) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		cmd := s.Command(ctx, s.verb("--old-host-is-off", "--wait")...)
		cmd.Stdout = io.MultiWriter(s.Output(), interrupter{until, cancel})
		cmd.Stderr = cmd.Stdout
		if err := cmp.Or(s.outside.Start(cmd), cmd.Wait()); ctx.Err() == nil {
			return err
		}
		return nil
	}
	before, err := s.ListTarget(ctx)
	if err != nil {
		return err
	}
	if err := run("testing the network"); err != nil {
		return err
	}
	if err := run("waiting for the rebuild"); err != nil {
		return err
	}
	if after, err := s.ListTarget(ctx); err != nil || after != before {
		return fmt.Errorf("the empty site has changed the target: %v\n%s", err, after)
	}
	if err := s.Refused(ctx, []string{"restore --all"}, "backup", "run"); err != nil {
		return err
	}
	if err := run(stepRebuild); err != nil {
		return err
	}
	err = s.hasRows(ctx, 100)
	s.Figure("from the command to both databases", e2e.Since(began))
	if err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"is connected"}, s.verb("--old-host-is-off")...); err != nil {
		return err
	}
	return s.BackUpData(ctx)
}

const (
	stepRebuild = "rebuilding Ceph"
	// The plain service till is part of the image, and not a workload that the site starts or stops.
	noWorkloads = `! grep -lsx postgres /proc/[0-9]*/comm | sed s/comm$/cgroup/ | xargs -r cat | grep ^0: |
		grep -qv /till.service && ! systemctl is-active kubelet`
)

func (s *shop) returnOld(ctx context.Context) error {
	began := time.Now()
	err := s.old.PowerOn(ctx)
	if err == nil {
		err = s.Poll(ctx, 2*time.Second, func() error {
			// NOARP.
			return s.Script(ctx, s.old, noWorkloads+` && test $(($(cat /sys/class/net/eth0/flags) & 0x80)) != 0`)
		})
	}
	s.Figure("from the old host's power-on until it has left the network", e2e.Since(began))
	if console, _ := os.ReadFile(s.old.ConsoleLog()); err != nil || !strings.Contains(string(console), "REPLACED") {
		return fmt.Errorf("its console does not show that it was replaced: %v", err)
	}
	if err := s.hasRows(ctx, 100); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.Roost(ctx, "host", "list", "--site", "hub:"+e2e.SiteName)
	})
}

func (s *shop) restartOld(ctx context.Context) error {
	s.Controller = s.old
	began := time.Now()
	// The operator's context refuses the old host since it has met the spare.
	err := unplug(s.spare)
	if err == nil {
		err = s.old.PowerOff()
	}
	if err == nil {
		err = s.old.PowerOn(ctx)
	}
	if err == nil {
		err = s.forgetRetired()
	}
	if err == nil {
		_, err = s.AwaitHost(ctx, "controller-0", e2e.HasReady(began, "ceph"))
	}
	if err != nil {
		return err
	}
	if err := s.AwaitAlarms(ctx,
		func(list []api.Alarm) bool { return e2e.HasAlarm(list, "site-replaced") }); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"has replaced this host"}, "backup", "run"); err != nil {
		return err
	}
	if err := s.awaitHub(ctx, isSilent); err != nil {
		return err
	}
	return s.Script(ctx, s.old, noWorkloads+` && test -z "$(journalctl -q -b -u kubelet)"`)
}

func (s *shop) forgetRetired() error {
	s.T.Setenv("XDG_CONFIG_HOME", s.Path("config"))
	own, path, err := client.Load(e2e.SiteName)
	if err != nil {
		return err
	}
	own.Retired = nil
	return own.Save(path)
}

func (s *shop) undo(ctx context.Context) error {
	if err := s.Roost(ctx, "site", "replace", e2e.SiteName, "--undo", "--yes"); err != nil {
		return err
	}
	if err := s.hasRows(ctx, 200); err != nil {
		return err
	}
	if err := s.BackUpData(ctx); err != nil {
		return err
	}
	return s.Roost(ctx, "backup", "verify")
}
