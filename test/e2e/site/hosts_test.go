package site

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestHosts configures, restarts and breaks the hosts of a site of two containers.
func TestHosts(t *testing.T) {
	s := start(t, "hosts")
	s.Build("1", "edge-containerd")
	s.Build("2", "edge-2")
	machines := e2e.Containers("1")
	machines[1].Release = "2" // the worker starts with another release than the one that the site installs
	s.MakeSite(machines)
	s.Step("limit the worker's disk", func(context.Context) error { return s.Worker.LimitState(stateSize) })
	s.InstallPair()
	s.diagnosisSteps()
	(&servers{site: s}).settingsSteps()
	s.portAuthenticationSteps()
	s.Step("check units, ports and memory of both hosts", s.lookInside)
	s.Step("run a container in a container", s.runNested)
	s.Step("both lose their power, and come back", s.pullPlug)
	s.Step("a planned restart waits for inhibitor locks", s.restartInOrder)
	s.Step("the site's store is lost, and restored", s.loseStore)
	s.Step("a daemon that exits at every start ends its trial", s.brokenDaemon)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("a release without the part has no root shell", s.refuseShell)
	s.networkTrialSteps()
}

// lookInside checks that both hosts have no failed unit, and that their daemons are within their memory targets. A
// worker has no control plane.
func (s *site) lookInside(ctx context.Context) error {
	for _, host := range []struct {
		machine *lab.Machine
		limits  map[string]int
	}{
		{s.Controller, map[string]int{"roostd.service": e2e.DaemonMemory, "roost-control.service": 150}},
		{s.Worker, map[string]int{"roostd.service": e2e.DaemonMemory, "roost-control.service": 0}},
	} {
		m := host.machine
		state, err := s.Exec(ctx, m, "systemctl is-system-running --wait || true; systemctl list-units --failed --plain --no-legend")
		if err != nil {
			return err
		}
		if state != "running" {
			return fmt.Errorf("%s is %s", m.Name, state)
		}
		if err := s.CheckPorts(ctx, m, "1"); err != nil {
			return err
		}
		for unit, limit := range host.limits {
			if err := s.CheckMemory(ctx, m, unit, limit); err != nil {
				return err
			}
		}
		disk := fmt.Sprintf("/dev/disk/by-id/roost-%s-%s-disk1", s.Lab.Name(), m.Name)
		if size, err := s.Exec(ctx, m, "blockdev --getsize64 "+disk); err != nil || size != "1073741824" {
			return fmt.Errorf("%s has a disk of %q bytes: %w", m.Name, size, err)
		}
	}
	return nil
}

// nested makes a root of one static program on an overlay in /var, and runs it by runc and by containerd. The program
// is roostd with a verb that does not exist: it prints an error and exits with status 2.
const nested = `
mkdir -p /var/nested/lower/bin /var/nested/upper /var/nested/work /var/nested/bundle/rootfs
cp /usr/bin/roostd /var/nested/lower/bin/hello
mount -t overlay overlay -o lowerdir=/var/nested/lower,upperdir=/var/nested/upper,workdir=/var/nested/work /var/nested/bundle/rootfs
cd /var/nested/bundle
runc spec
sed -i 's,"sh","/bin/hello"\, "greet",; s,"terminal": true,"terminal": false,; /oomScoreAdj/d; /"rlimits": \[/,/\],/d' config.json
runc run first 2>&1 || echo "runc: $?"
systemctl start containerd.service
ctr plugins ls | awk '$2 == "overlayfs" {print "overlayfs " $NF}'
ctr run --rm --cpu-shares 0 --rootfs /var/nested/bundle/rootfs second /bin/hello greet 2>&1 || echo "ctr: $?"
`

// runNested runs containers inside the worker, which is a container itself.
func (s *site) runNested(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Worker, nested)
	if err != nil {
		return err
	}
	const message = `roostd: no verb "greet"`
	if strings.Count(out, message) != 2 || !strings.Contains(out, "runc: 2") || !strings.Contains(out, "ctr: ") ||
		!strings.Contains(out, "overlayfs ok") {
		return fmt.Errorf("the nested containers print %q", out)
	}
	return nil
}

// pullPlug cuts the power of both machines, and waits until the site has recovered.
func (s *site) pullPlug(ctx context.Context) error {
	start := time.Now()
	for _, m := range []*lab.Machine{s.Controller, s.Worker} {
		if err := m.PowerOff(); err != nil {
			return err
		}
		if _, err := m.Command(ctx, "true"); err == nil {
			return errors.New("a machine without power runs commands")
		}
	}
	for _, m := range []*lab.Machine{s.Controller, s.Worker} {
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
	}
	return s.awaitBoth(ctx, start)
}

// awaitBoth waits until both hosts have reported since a moment, and serve.
func (s *site) awaitBoth(ctx context.Context, since time.Time) error {
	if err := s.AwaitReport(ctx, "controller-0", since); err != nil {
		return err
	}
	return s.AwaitReport(ctx, "worker-0", since)
}

// loseStore moves the store and its backups away. The control plane must report that without creating a new store, and
// recover when the files return.
func (s *site) loseStore(ctx context.Context) error {
	out, err := s.Exec(ctx, s.Controller, `systemctl stop roost-control.service
cd /var/lib/roost; mkdir away; mv control/etcd control/backup away; systemctl start --no-block roost-control.service
until grep -qs 'store is lost' /run/roost/control/status.json; do sleep 0.2; done
cat /run/roost/control/status.json; ls control; systemctl is-active roostd.service; roostd gate || true`)
	if err != nil {
		return err
	}
	fmt.Fprintln(s.Out, out)
	if !strings.Contains(out, "the store is lost") || !strings.Contains(out, "\nactive\n") ||
		strings.Contains(out, "\netcd\n") {
		return errors.New("the lost store is not reported, has stopped roostd, or was recreated")
	}
	back := time.Now()
	if _, err := s.Exec(ctx, s.Controller, `systemctl stop roost-control.service
cd /var/lib/roost; mv away/* control; rmdir away; systemctl start roost-control.service`); err != nil {
		return err
	}
	return s.awaitBoth(ctx, back)
}

// brokenDaemon makes the worker's roostd exit at every start during a trial. The host must reboot and recover.
func (s *site) brokenDaemon(ctx context.Context) error {
	start := time.Now()
	if _, err := s.Exec(ctx, s.Worker, `d=/run/systemd/system/roostd.service.d; mkdir -p $d; ln -s /usr/lib/roost/trial.conf $d/
printf '[Service]\nExecStart=\nExecStart=/bin/false\nRestartSec=100ms\n' >$d/broken.conf
systemctl daemon-reload; systemctl restart --no-block roostd.service`); err != nil {
		return err
	}
	return s.awaitBoth(ctx, start.Add(10*time.Second)) // the broken daemon reports nothing
}
