package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/volume/health"
)

// prepareTimeout limits the wait for Ceph before a repair. The repair itself has no limit.
const prepareTimeout = 5 * time.Minute

// Repair runs a repair that the daemon has requested, and writes its result. The entire output goes to log.
func (d *Driver) Repair(ctx context.Context, r health.Repair, log io.Writer) error {
	var output tail
	err := d.repair(ctx, r.Volume, r.Snapshot, io.MultiWriter(&output, log))
	r.State = api.Done
	r.Output = string(output)
	if err != nil {
		r.State = api.Failed
		r.Error = err.Error()
	}
	return d.Health.SetRepair(r)
}

// tail keeps the end of an output.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	all := append(*t, b...)
	*t = all[max(0, len(all)-health.MaxOutput):]
	return len(b), nil
}

func (d *Driver) repair(ctx context.Context, id, snapshot string, out io.Writer) error {
	i, ok := parseID(id)
	if !ok || i.shared() || !isName(snapshot) {
		return errors.New("it is not an RBD volume")
	}
	lock, err := d.openLock(i)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := lock.own(stageByte); err != nil {
		return err
	}
	preparing, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	kind, err := d.checkRepairable(preparing, i)
	if err := cmp.Or(err, lock.own(deviceByte)); err != nil {
		return err
	}
	// The kernel refuses snapshots while it has the lock. An interrupted repair keeps its first snapshot.
	_, err = d.Cluster.run(preparing, "snap", "create", id+"@"+snapshot, "--no-progress")
	if err != nil && !failed(err, syscall.EEXIST) {
		return err
	}
	device, err := d.attach(preparing, i, accessExclusive)
	if err != nil {
		return err
	}
	if kind == "xfs" {
		err = repairXFS(device, d.Health.Path("replay"), out)
	} else {
		err = repairExt4(device, out)
	}
	return errors.Join(err, d.Cluster.detach(context.WithoutCancel(ctx), mapped{i, device}, false))
}

// checkRepairable returns the file system of a volume that this driver has formatted, and that nothing uses.
func (d *Driver) checkRepairable(ctx context.Context, i image) (kind string, err error) {
	const stop = "delete its pods or stop its service group, and try again"
	kind, err = d.Cluster.meta(ctx, i, metaFileSystem)
	if err != nil {
		return "", err
	}
	if kind == "" || kind == metaFormatting {
		return "", errors.New("it does not exist, or has no file system that Roost created")
	}
	if err := d.detach(ctx, i); err != nil { // an interrupted repair leaves its device
		return "", fmt.Errorf("it is in use; %s: %w", stop, err)
	}
	if _, err := d.breakAbandoned(ctx, i); err != nil {
		return "", err
	}
	watchers, err := d.Cluster.watchers(ctx, i) // readers have no lock
	if len(watchers) > 0 {
		err = fmt.Errorf("it is in use by %s; %s", strings.Join(watchers, ", "), stop)
	}
	return kind, err
}

// runTool returns the exit status of a program, or -1.
func runTool(out io.Writer, program string, args ...string) int {
	cmd := exec.Command(program, args...)
	cmd.Stdout = out
	cmd.Stderr = out
	if err := cmd.Run(); cmd.ProcessState == nil {
		fmt.Fprintln(out, err)
	}
	return cmd.ProcessState.ExitCode()
}

// repairExt4 runs e2fsck until it finds nothing, because one correction can uncover another error.
func repairExt4(device string, out io.Writer) error {
	for pass := 1; ; pass++ {
		code := runTool(out, "e2fsck", "-f", "-y", device)
		if code == 0 {
			return nil
		}
		if code < 0 || code >= fsckFailed || pass == 4 {
			return fmt.Errorf("e2fsck exited with %d; restore the data to a new volume", code)
		}
	}
}

// repairXFS discards the log only if a mount cannot replay it, as xfs_repair(8) advises.
func repairXFS(device, point string, out io.Writer) error {
	const dirtyLog = 2
	code := runTool(out, "xfs_repair", device)
	if code == dirtyLog {
		if cmp.Or(os.MkdirAll(point, 0o700), mountDevice(device, "xfs", point, false, nil)) == nil {
			if err := unmount(point); err != nil {
				return err
			}
		}
		code = runTool(out, "xfs_repair", "-L", device)
	}
	if code != 0 {
		return fmt.Errorf("xfs_repair exited with %d; restore the data to a new volume", code)
	}
	return nil
}

// removeOwnSnapshots removes the snapshots that repairs, backups and clones took, and reports whether others remain.
func (c *Cluster) removeOwnSnapshots(ctx context.Context, i image) (others bool, err error) {
	out, err := c.run(ctx, "snap", "list", i.String(), "--format", "json")
	if err != nil {
		return false, err
	}
	var snapshots []struct{ Name string }
	if json.Unmarshal(out, &snapshots) != nil {
		return false, fmt.Errorf("cannot read the snapshots of an image: rbd printed %.200q", out)
	}
	for _, s := range snapshots {
		begins := func(prefix string) bool { return strings.HasPrefix(s.Name, prefix) }
		if !begins(health.SnapshotPrefix) && !begins(rbd.SnapshotPrefix) && !begins(clonePrefix) {
			others = true
		} else if err == nil {
			_, err = c.run(ctx, "snap", "rm", i.String()+"@"+s.Name, "--no-progress")
		}
	}
	return others, err
}
