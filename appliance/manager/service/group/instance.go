package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/linux/guarded"
	"roost/images/sleep"
)

const (
	stuckAfter  = 3 * time.Minute // time of failing attempts to stop
	keysTimeout = time.Minute
)

// member is a unit that the agent starts and monitors.
type member struct {
	unit     string
	impact   api.Severity
	restarts int
}

// members returns the units of an instance in start order.
func (d *definition) members(a assignment) (list []member) {
	if a.Volume > 0 {
		list = append(list, member{d.helper("mount"), api.Critical, 0})
	}
	for _, u := range d.Units {
		list = append(list, member{u.Unit, api.Severity(u.Impact), d.Restarts})
	}
	if a.Address != "" {
		list = append(list, member{d.helper("address"), api.Critical, max(d.Restarts, 1)})
	}
	return list
}

// frozen reports whether the guard has frozen the instance.
func (r *runner) frozen() bool {
	s := r.snapshot()
	return s.runs() && s.Instance.Exclusive && r.agent.guard.Frozen()
}

// job runs a job of systemd once the instance is not frozen. Its time limit is for a lost result; systemd enforces the
// unit's own.
func (r *runner) job(ctx context.Context, do func(Systemd, context.Context, string) error, unit string) error {
	for r.frozen() && sleep.For(ctx, monitorInterval) {
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, mountTimeout+4*(r.StartTimeout+r.StopTimeout))
	defer cancel()
	return do(r.agent.config.Systemd, ctx, unit)
}

// start starts an instance, or continues to.
func (r *runner) start(ctx context.Context, a assignment) error {
	err := r.job(ctx, Systemd.Start, r.slice())
	for err == nil && a.Exclusive {
		if err = r.agent.guard.Register(guarded.Service+r.Name, r.cgroup()); !errors.Is(err, guarded.ErrFrozen) {
			break
		}
		err = r.job(ctx, Systemd.Start, r.slice())
	}
	if err == nil && a.Volume > 0 {
		err = r.fetchKeys(ctx)
	}
	if err == nil {
		err = linux.Replace(r.agent.path(r.EnvironmentFile()), []byte(r.environment(a)), 0o644)
	}
	if err != nil {
		return err
	}
	return r.startAll(ctx, r.members(a))
}

// startAll starts units in order. It leaves failed ones that are not critical to the monitor.
func (r *runner) startAll(ctx context.Context, members []member) error {
	for _, m := range members {
		if err := r.job(ctx, Systemd.Start, m.unit); err != nil && m.impact == api.Critical {
			return err
		}
	}
	return ctx.Err()
}

// fetchKeys writes the files with which volumed reaches Ceph. It retries, because the site may be failing over too.
func (r *runner) fetchKeys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		issued, err := r.agent.config.Ceph(attempt)
		cancel()
		if err == nil {
			err = r.writeKeys(issued)
		}
		if err == nil || !sleep.For(ctx, time.Second) {
			return err
		}
	}
}

func (r *runner) writeKeys(issued *api.Credentials) error {
	key := issued.Secrets["client."+cephUser]
	if key == nil || issued.Address == "" {
		return errors.New("cannot use Ceph: the site issued no monitor or key; check ceph.pools in roost host config")
	}
	config := fmt.Appendf(nil, "[global]\nfsid = %s\nmon_host = %s\nmon_client_ping_interval = 2\n"+
		"mon_client_ping_timeout = 8\n", issued.Secrets["fsid"], issued.Address)
	keyring := fmt.Appendf(nil, "[client.%s]\nkey = %s\n", cephUser+string(issued.Secrets["user-suffix"]), key)
	return errors.Join(linux.Replace(r.agent.path(r.cephConfig()), config, 0o600),
		linux.Replace(r.agent.path(r.cephKeyring()), keyring, 0o600))
}

// stop stops an instance, and confirms that only when it has no process and no volume.
func (r *runner) stop(ctx context.Context, a assignment) error {
	if err := r.update(func(l *local) { l.State = api.InstanceStopping }); err != nil {
		return err
	}
	err := r.tearDown(ctx, a)
	for since := time.Now(); err != nil; err = r.tearDown(ctx, a) {
		if ctx.Err() == nil && time.Since(since) > stuckAfter {
			err = errors.Join(err, r.update(func(l *local) { l.Stuck = err.Error() }))
		}
		r.log.Warn("cannot stop the instance; retrying", "error", err)
		if !sleep.For(ctx, retryInterval) {
			return err
		}
	}
	return r.update(func(l *local) {
		l.State = api.InstanceStopped
		l.Stuck = ""
		l.Faults = nil
	})
}

func (r *runner) tearDown(ctx context.Context, a assignment) error {
	for _, m := range slices.Backward(r.members(a)) {
		if err := r.job(ctx, Systemd.Stop, m.unit); err != nil {
			return err
		}
	}
	if r.populated() { // by a unit with KillMode=process, or a process that is blocked in the kernel
		return errors.Join(errors.New("processes remain in "+r.slice()), r.job(ctx, Systemd.Kill, r.slice()))
	}
	if a.Volume > 0 && linux.Exists(r.agent.path(r.EnvironmentFile())) {
		if err := r.job(ctx, Systemd.Start, r.helper("unmount")); err != nil {
			return err
		}
	}
	// Without the first of these files no unit can start again, and the slice takes along any that just has.
	err := errors.Join(os.RemoveAll(r.agent.path(r.EnvironmentFile())), os.RemoveAll(r.agent.path(r.cephKeyring())),
		r.job(ctx, Systemd.Stop, r.slice()))
	if err != nil {
		return err
	}
	return r.agent.guard.Unregister(guarded.Service + r.Name)
}

// populated reports whether the slice may have a process.
func (r *runner) populated() bool {
	events, err := os.ReadFile(r.agent.path("sys/fs/cgroup" + r.cgroup() + "/cgroup.events"))
	return !errors.Is(err, os.ErrNotExist) && !bytes.Contains(events, []byte("populated 0"))
}

// enterStandby starts the standby units, and monitors them until ctx ends.
func (r *runner) enterStandby(ctx context.Context) error {
	var members []member
	for _, unit := range r.StandbyUnits {
		members = append(members, member{unit, api.Minor, r.Restarts})
	}
	if err := r.update(func(l *local) { l.Standby = true }); err != nil {
		return err
	}
	return errors.Join(r.startAll(ctx, members), r.monitor(ctx, members))
}

func (r *runner) leaveStandby(ctx context.Context) error {
	for _, unit := range slices.Backward(r.StandbyUnits) {
		if err := r.job(ctx, Systemd.Stop, unit); err != nil {
			return err
		}
	}
	return r.update(func(l *local) {
		l.Standby = false
		l.Faults = nil
	})
}
