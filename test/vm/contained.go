package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/depot"
	"roost/test/lab"
)

// containedPhases are the part of the main job that containers can show, at native speed.
func (j *Journey) containedPhases() []phase {
	return append(j.containedSite(), []phase{
		{"look into both machines", j.lookInside},
		{"run a container in a container", j.runNested},
		{"pull the plug, and come back", j.pullPlug},
		{"a planned restart waits for those who delay it", j.restartInOrder},
		{"lose the site's store, and put it back", j.loseStore},
		{"a daemon that ends at every start ends its trial", j.brokenDaemon},
		{"update both machines to release 2, the controller last", j.update},
		{"roll back on request, and take release 2 again", j.requestedRollback},
		{"release 3 fails its health gate: roll back", j.failedGate},
	}...)
}

// containedSite are the phases that make a site of two containers.
func (j *Journey) containedSite() []phase {
	return []phase{
		{"build a release with containerd in it, and another", j.buildContained},
		{"make the site and a lab of containers", j.makeContainedSite},
		{"discover and install the first controller", j.installController},
		{"discover the worker", j.discoverWorker},
		{"approve and install the worker", j.installWorker},
	}
}

func (j *Journey) buildContained(ctx context.Context) error {
	if err := j.prepareBuild(ctx); err != nil {
		return err
	}
	for _, n := range []string{"c", "2"} {
		if err := j.release(ctx, n); err != nil {
			return err
		}
	}
	j.releases["1"] = j.releases["c"]
	return nil
}

func (j *Journey) makeContainedSite(ctx context.Context) error {
	// The worker begins with another release than the one that the site installs.
	if err := j.makeContainers(ctx, "c", "2"); err != nil {
		return err
	}
	j.begun = time.Now()
	return nil
}

// makeContainers makes the site and a lab of two containers that begin with these releases.
func (j *Journey) makeContainers(ctx context.Context, controller, worker string, flags ...string) error {
	l, err := lab.Up(ctx, lab.Config{Name: j.Lab, Dir: j.path("lab")})
	if err != nil {
		return err
	}
	j.lab = l
	for _, c := range []struct {
		name, release string
		machine       **lab.Machine
	}{{"c1", controller, &j.controller}, {"c2", worker, &j.worker}} {
		root, err := j.unpack(ctx, c.release)
		if err != nil {
			return err
		}
		if *c.machine, err = l.Add(lab.Spec{Name: c.name, Kind: lab.Container, Root: root,
			Disks: []int64{1 << 30}}); err != nil {
			return err
		}
	}
	return j.initSite(ctx, flags...)
}

// unpack makes the root of containers from release n.
func (j *Journey) unpack(ctx context.Context, n string) (root lab.Root, err error) {
	d, err := depot.Open(ctx, j.path("depot"), depot.Options{})
	if err != nil {
		return root, err
	}
	defer d.Close()
	r, err := d.Get(ctx, j.releases[n])
	if err != nil {
		return root, err
	}
	return j.lab.Unpack(ctx, r)
}

// inside runs a shell command in a container and returns what it printed.
func (j *Journey) inside(ctx context.Context, m *lab.Machine, script string) (string, error) {
	cmd, err := m.Command(ctx, "sh", "-ec", script)
	if err != nil {
		return "", err
	}
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("in %s: %s: %w: %s", m.Name, script, err, strings.TrimSpace(errs.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// lookInside demands a system that is up with no failed unit, and daemons within their budget of memory. A worker has
// no control plane.
func (j *Journey) lookInside(ctx context.Context) error {
	for _, look := range []struct {
		machine *lab.Machine
		limits  map[string]int
	}{
		{j.controller, map[string]int{"roostd.service": 60, "roost-control.service": 150}},
		{j.worker, map[string]int{"roostd.service": 60, "roost-control.service": 0}},
	} {
		m := look.machine
		state, err := j.inside(ctx, m, "systemctl is-system-running --wait || true; systemctl list-units --failed --plain --no-legend")
		if err != nil {
			return err
		}
		if state != "running" {
			return fmt.Errorf("%s is %s", m.Name, state)
		}
		if err := j.judgePorts(ctx, m, "c"); err != nil {
			return err
		}
		for unit, limit := range look.limits {
			if err := j.judgeMemory(ctx, m, unit, limit); err != nil {
				return err
			}
		}
		disk := fmt.Sprintf("/dev/disk/by-id/roost-%s-%s-disk1", j.lab.Name(), m.Name)
		if size, err := j.inside(ctx, m, "blockdev --getsize64 "+disk); err != nil || size != "1073741824" {
			return fmt.Errorf("%s has a disk of %q bytes: %w", m.Name, size, err)
		}
	}
	j.note("  from a lab that is down to a site of two machines", since(j.begun))
	return nil
}

// judgeMemory demands that a unit's first process takes no more than a limit in MB; 0 demands that there is none.
func (j *Journey) judgeMemory(ctx context.Context, m *lab.Machine, unit string, limit int) error {
	const resident = `p=$(systemctl show --value -p MainPID %s); [ "$p" = 0 ] && echo 0 || sed -n 's/^VmRSS:[^0-9]*\([0-9]*\) kB/\1/p' /proc/$p/status`
	memory, err := j.inside(ctx, m, fmt.Sprintf(resident, unit))
	if err != nil {
		return err
	}
	kilobytes, err := strconv.Atoi(memory)
	if err != nil {
		return err
	}
	j.note("  memory of "+unit+" on "+m.Name, fmt.Sprintf("%d MB", kilobytes/1000))
	if kilobytes > limit*1000 || limit > 0 && kilobytes == 0 {
		return fmt.Errorf("%s uses %d kB on %s, wanted up to %d MB", unit, kilobytes, m.Name, limit)
	}
	return nil
}

// nested makes a root of one static program on an overlay in /var, and runs it by runc and by containerd. The program
// is roostd with a verb that does not exist: it says so and exits with status 2.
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

// runNested runs containers in a machine that is one.
func (j *Journey) runNested(ctx context.Context) error {
	out, err := j.inside(ctx, j.worker, nested)
	if err != nil {
		return err
	}
	const said = `roostd: no verb "greet"`
	if strings.Count(out, said) != 2 || !strings.Contains(out, "runc: 2") || !strings.Contains(out, "ctr: ") ||
		!strings.Contains(out, "overlayfs ok") {
		return fmt.Errorf("the nested containers say %q", out)
	}
	return nil
}

// pullPlug takes the power from both machines at once and demands the site back.
func (j *Journey) pullPlug(ctx context.Context) error {
	start := time.Now()
	for _, m := range []*lab.Machine{j.controller, j.worker} {
		if err := m.PowerOff(); err != nil {
			return err
		}
		if _, err := m.Command(ctx, "true"); err == nil {
			return errors.New("a machine without power runs commands")
		}
	}
	for _, m := range []*lab.Machine{j.controller, j.worker} {
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
	}
	return j.awaitBoth(ctx, start)
}

// awaitBoth waits until both machines have reported since a moment, and serve.
func (j *Journey) awaitBoth(ctx context.Context, since time.Time) error {
	for _, name := range []string{"controller-0", "worker-0"} {
		if _, err := j.awaitHost(ctx, 2*time.Minute, name, func(h *api.Host) error {
			if h.LastSeen.Before(since) {
				return fmt.Errorf("it was last seen at %s", h.LastSeen)
			}
			return serving(h)
		}); err != nil {
			return err
		}
	}
	return nil
}

// loseStore takes the site's store and its backups away. The control plane reports it and makes no other; the host
// lives on. When the store is back, so is the site.
func (j *Journey) loseStore(ctx context.Context) error {
	said, err := j.inside(ctx, j.controller, `systemctl stop roost-control.service
cd /var/lib/roost; mkdir away; mv control/etcd control/backup away; systemctl start --no-block roost-control.service
for i in $(seq 100); do grep -q 'store is lost' /run/roost/control/status.json && break; sleep 0.2; done
cat /run/roost/control/status.json; ls control; systemctl is-active roostd.service; roostd gate || true`)
	if err != nil {
		return err
	}
	fmt.Fprintln(j.Out, said)
	if !strings.Contains(said, "the store is lost") || !strings.Contains(said, "\nactive\n") ||
		strings.Contains(said, "\netcd\n") {
		return errors.New("a lost store is not told, takes the host with it, or is made anew")
	}
	back := time.Now()
	if _, err := j.inside(ctx, j.controller, `systemctl stop roost-control.service
cd /var/lib/roost; mv away/* control; rmdir away; systemctl start roost-control.service`); err != nil {
		return err
	}
	return j.awaitBoth(ctx, back)
}

// brokenDaemon has a worker's daemon end at every start, as one on trial may. The machine restarts, and is well again.
func (j *Journey) brokenDaemon(ctx context.Context) error {
	start := time.Now()
	if _, err := j.inside(ctx, j.worker, `d=/run/systemd/system/roostd.service.d; mkdir -p $d; ln -s /usr/lib/roost/trial.conf $d/
printf '[Service]\nExecStart=\nExecStart=/bin/false\nRestartSec=100ms\n' >$d/broken.conf
systemctl daemon-reload; systemctl restart --no-block roostd.service`); err != nil {
		return err
	}
	return j.awaitBoth(ctx, start.Add(10*time.Second)) // the broken daemon reports nothing
}
