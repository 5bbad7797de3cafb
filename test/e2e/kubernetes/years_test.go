package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
)

// rounds is the number of updates, and of samples without a restart.
const rounds = 12

// TestYears takes a host with pods and a volume through the updates and certificate renewals of some years.
func TestYears(t *testing.T) {
	const size = 5 << 30 // sparse
	s := &agingSite{site: start(t, "endurance/years"), lines: "first"}
	s.ShortenPeriods()
	s.Build("1", "kubernetes-ceph")
	s.MakeSingle(lab.Spec{Disks: []int64{size, size, size}, Memory: 6 << 30}, s.CephFlags("--kubernetes")...)
	s.BringUp("ceph", "kubernetes")
	s.StartWorkload()
	s.Step("a pod writes to its volume", s.writeVolume)
	for n := range rounds {
		s.BuildVersion("2", "kubernetes-ceph", fmt.Sprint(n+2, ".0.0"))
		s.Step(fmt.Sprint("update ", n+1), s.update)
	}
	s.Step("its use of resources has leveled off", s.checkLevel)
	s.Step("pods are replaced for longer than a certificate lasts", s.churn)
	s.Step("its use of resources has leveled off without a restart", s.checkLevel)
	s.Step("it is off until all its certificates have expired, and returns", func(ctx context.Context) error {
		if err := s.Controller.PowerOff(); err != nil {
			return err
		}
		if err := s.AwaitExpiry(ctx, time.Now()); err != nil {
			return err
		}
		if err := s.bootWithVolume(ctx, s.lines); err != nil {
			return err
		}
		if err := s.CheckWorkload(ctx); err != nil {
			return err
		}
		return s.CheckCertificates(ctx, s.Controller)
	})
}

type agingSite struct {
	*site
	lines   string  // in the pod's volume
	samples [][]int // by resource, since the last checkLevel
}

// resource is something that a host must not use ever more of.
type resource struct {
	name, script string
	noise        int // growth that is not a trend
}

// resources omits the journal and etcd's WAL, which reach their fixed limits only after days.
func resources() []resource {
	const du = "du -sx --exclude=/var/log/journal --exclude=wal "
	return []resource{
		{"MiB of state", du + "-m /var 2>/dev/null | cut -f1", 64},
		{"files of state", du + "--inodes /var 2>/dev/null | cut -f1", 40},
		{"KiB of the store", du + "-k /var/lib/roost/control/etcd | cut -f1", 2048},
		{"MiB of Roost's memory", `for unit in roostd roost-control; do
			cat /proc/$(systemctl show --value -p MainPID $unit)/status
		done | awk '/^RssAnon:/ {t += $2} END {print int(t/1024)}'`, 24},
		{"MiB of memory", `cat /proc/[0-9]*/status 2>/dev/null | awk '/^RssAnon:/ {t += $2} END {print int(t/1024)}'`, 128},
		{"open files", "find /proc/[0-9]*/fd -type l 2>/dev/null | wc -l", 40},
	}
}

// sample checks the workloads, adds a line to the volume, and measures the resources.
func (s *agingSite) sample(ctx context.Context) error {
	if err := s.AwaitKubernetesRenewal(ctx); err != nil {
		return err
	}
	err := s.checkVolume(ctx, s.lines)
	if err == nil {
		err = s.CheckWorkload(ctx)
	}
	s.lines += " more"
	_, failed := s.keeper(ctx, "echo more >>/data/file; sync /data/file")
	if s.samples == nil {
		s.samples = make([][]int, len(resources()))
	}
	for i, r := range resources() {
		n, unread := s.Number(ctx, r.script)
		s.samples[i] = append(s.samples[i], n)
		err = errors.Join(err, unread)
		fmt.Fprintln(s.Out, "     ", n, r.name)
	}
	return errors.Join(err, failed)
}

// checkLevel compares the medians of the second and the last third. Caches fill during the first, and a single sample
// may precede or follow a garbage collection.
func (s *agingSite) checkLevel(context.Context) (err error) {
	for i, r := range resources() {
		all := s.samples[i]
		s.Figure(r.name, fmt.Sprint(all))
		if median(all[rounds*2/3:]) > median(all[rounds/3:rounds*2/3])+r.noise {
			err = errors.Join(err, fmt.Errorf("the %s keep growing: %v", r.name, all))
		}
	}
	s.samples = nil
	return err
}

func median(samples []int) int { return slices.Sorted(slices.Values(samples))[len(samples)/2] }

func (s *agingSite) update(ctx context.Context) error {
	if err := s.UpdateComponents("ceph", "kubernetes")(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(s.Depot("2")); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		var releases []api.Release
		if err := s.Query(ctx, &releases, "release", "list"); err != nil || len(releases) > 3 {
			return errors.Join(err, fmt.Errorf("the site still has %d releases", len(releases)))
		}
		return nil
	}); err != nil {
		return err
	}
	return s.sample(ctx)
}

func (s *agingSite) churn(ctx context.Context) error {
	began := time.Now()
	for n := range time.Duration(rounds) {
		// The API server restarts for its new certificate.
		err := s.Eventually(ctx, func() error {
			_, deleted := s.Kubectl(ctx, "", "delete", "pods", "--selector=app in (web, keeper)", e2e.KubectlTimeout)
			return deleted
		})
		sleep.For(ctx, time.Until(began.Add(e2e.ShortLifetime*(n+1)/rounds)))
		if err != nil {
			return err
		}
		if err := s.sample(ctx); err != nil {
			return err
		}
	}
	return s.CheckCertificates(ctx, s.Controller)
}
