package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

const localClaim, rawClaim = "claim/default/data-local-0", "claim/default/raw-local-0"

// backUpLocalVolumes backs them up while their pod appends the time to one file, and then to another.
func (s *site) backUpLocalVolumes(ctx context.Context) error {
	if err := s.awaitPodOutput(ctx, "local-0", `cd /data; sync -f .
		while now=$EPOCHREALTIME; [ ! -e stop ]; do echo $now >>a; echo $now >>b; sync a; sleep 0.05; done &>/dev/null &
		until [ -s b ]; do sleep 0.1; done`, ""); err != nil {
		return err
	}
	if err := s.EnableLocalBackups(ctx); err != nil {
		return err
	}
	pause, err := s.Kubectl(ctx, "", "exec", "local-0", "--", "/usr/bin/bash", "-ec", `touch /data/stop
		while read t; do t=${t/./}; ((most = last && t - last > most ? t - last : most, last = t)); done </data/a
		echo $((most / 1000)) ms`)
	s.Figure("longest pause between writes to a local volume (target 2 s)", strings.TrimSpace(pause))
	for item, want := range map[string]string{localClaim: api.ConsistencyFrozen, rawClaim: api.ConsistencyCrash} {
		if b, err := s.NewestBackup(ctx, item); err != nil || b.Consistency != want {
			return cmp.Or(err, fmt.Errorf("the backup is %+v, want a %s one", b, want))
		}
	}
	if err != nil {
		return err
	}
	return s.Roost(ctx, "backup", "verify")
}

// scaleLocal waits for so many pods, and until the host has detached the volumes of the others.
func (s *site) scaleLocal(ctx context.Context, replicas int) error {
	if _, err := s.Kubectl(ctx, "", "scale", "statefulset/local", fmt.Sprint("--replicas=", replicas)); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.Script(ctx, s.Controller, fmt.Sprintf(
			`[ "$(find /var/lib/roost/volumes -type f -exec losetup -j {} \; | wc -l)" = %d ]`, 2*replicas))
	})
}

// readRestored checks that a pod has the data of the backup, in which the second file is at most one line behind.
func (s *site) readRestored(ctx context.Context, pod string) error {
	return s.awaitPodOutput(ctx, pod, `cd /data; [ ! -e stop ]; [ -s b ]; behind=$(($(wc -l <a) - $(wc -l <b)))
		((behind == 0 || behind == 1)); cat file; head -c 4 /dev/raw`, "file raw")
}

func (s *site) restoreLocalBeside(ctx context.Context) error {
	if err := s.Roost(ctx, "backup", "restore", localClaim, "data-local-1"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", rawClaim, "raw-local-1"); err != nil {
		return err
	}
	if err := s.scaleLocal(ctx, 2); err != nil {
		return err
	}
	if err := s.readRestored(ctx, "local-1"); err != nil {
		return err
	}
	if err := s.scaleLocal(ctx, 1); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "delete", "pvc/data-local-1", "pvc/raw-local-1", e2e.KubectlTimeout)
	return err
}

// restoreLocalInPlace replaces one volume. The other is lost, and pinned to a host that the site does not have.
func (s *site) restoreLocalInPlace(ctx context.Context) error {
	replace := []string{"backup", "restore", localClaim, "--replace", "--yes"}
	if err := s.Refused(ctx, []string{"is in use"}, replace...); err != nil {
		return err
	}
	if err := s.scaleLocal(ctx, 0); err != nil {
		return err
	}
	if err := s.Roost(ctx, replace...); err != nil {
		return err
	}
	b, err := s.NewestBackup(ctx, rawClaim)
	if err != nil {
		return err
	}
	saved, err := s.Kubectl(ctx, "", "get", "pv", b.Item, "--output=json")
	host, hostErr := s.Kubectl(ctx, "", "get", "nodes", "--output=jsonpath={.items[0].metadata.labels.roost/host}")
	if err != nil {
		return err
	}
	if hostErr != nil {
		return hostErr
	}
	if err := s.Script(ctx, s.Controller, "rm /var/lib/roost/volumes/"+b.Item); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"delete", "pv", b.Item, "--wait=false"},
		{"patch", "pv", b.Item, "--patch", `{"metadata":{"finalizers":null}}`},
		{"create", "-f", "-"},
	} {
		if _, err := s.Kubectl(ctx, strings.ReplaceAll(saved, strings.TrimSpace(host), "gone"), args...); err != nil {
			return err
		}
	}
	if err := s.Refused(ctx, []string{"restore --all"}, "backup", "run"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "backup", "restore", "--all"); err != nil {
		return err
	}
	if err := s.scaleLocal(ctx, 1); err != nil {
		return err
	}
	if err := s.readRestored(ctx, "local-0"); err != nil {
		return err
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.Backup = nil })
}
