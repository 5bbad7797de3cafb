package controlplane

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// A control plane that fails over is a service group. The group mounts the volume and starts unitGroup, which has no
// process. The services stop before that unit. Those with state can start only while it is active, and see the volume's
// directories in place of the local ones. Nothing creates a database there, so a missing volume never becomes an empty
// cloud.
const (
	unitGroup  = "openstack-control-plane.service"
	unitMove   = "openstack-move-databases.service"
	groupSlice = "system-roost_openstack.slice"

	mysqlDir = "/var/lib/mysql"
	ovnDir   = "/var/lib/ovn"
	movedDir = mysqlDir + "/moved" // the local databases, once the volume has them
	maxLocal = 24 << 30            // bytes that may be copied to the volume

	siteHost = "site" // the host that the services register as
)

// Databases returns the directories of the control plane's databases.
func Databases() []string { return []string{mysqlDir, ovnDir} }

// volumeDirs returns the directories that move to the volume.
func volumeDirs() []string { return append(Databases(), deployment.ImagesDir) }

// inGroup returns a service as a part of the group. That of a standby can start without the group's unit.
func inGroup(u deployment.Service) deployment.Service {
	u.Lines = append(slices.Clone(u.Lines), "Slice="+groupSlice)
	if u.Standby {
		u.Conditions = append(slices.Clone(u.Conditions), "PartOf="+unitGroup, "After="+unitGroup)
		u.Lines = append(u.Lines, "Environment=ROOST_HOLD=/"+holdFile(u.Name).Path)
		return u
	}
	u.Conditions = append(slices.Clone(u.Conditions), "Requisite="+unitGroup, "After="+unitGroup)
	for _, dir := range volumeDirs() {
		if slices.ContainsFunc(u.Writes, func(w string) bool { return strings.HasPrefix(dir+"/", w+"/") }) {
			u.Lines = append(u.Lines, "BindPaths="+deployment.OnVolume(dir)+":"+dir)
		}
	}
	return u
}

//go:embed move.sh
var moveScript string

const moveScriptPath = deployment.RunDir + "/move.sh"

func moveUnit() deployment.Service {
	return deployment.Service{
		Name: unitMove, Description: "OpenStack, once: copy the databases to their volume", User: "root", Oneshot: true,
		Conditions: []string{"Requisite=" + unitGroup, "After=" + unitGroup,
			"AssertPathIsMountPoint=" + deployment.VolumeDir},
		Exec:   append([]string{"/bin/sh", "/" + moveScriptPath, deployment.VolumeDir}, volumeDirs()...),
		Writes: []string{deployment.VolumeDir, "/var/lib/mysql"},
		Lines: append([]string{"TimeoutStartSec=2h", "Slice=" + groupSlice},
			deployment.Capabilities(false, "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER")...),
	}
}

// moved reports whether this host has copied its databases to the volume.
func (a *Agent) moved() bool {
	_, err := os.Stat(filepath.Join("/", a.Root, movedDir))
	return err == nil
}

// usesVolume reports whether the services must use the volume. Until that is mounted for the first time, they keep
// running on the local files.
func (a *Agent) usesVolume() bool {
	cloud := a.CurrentPlacement().Cloud
	return cloud.FailsOver() || cloud.HasVolume() && (a.moved() || a.HasGroup())
}

// moveStep returns the step that moves the databases to the volume.
func (r *reconciler) moveStep() component.Step {
	return component.Step{Name: "move to the volume", Check: func(context.Context) error {
		if !r.controller.moved() {
			return errors.New("the databases are being copied")
		}
		return nil
	}, Apply: r.moveDatabases}
}

// volumeStep returns the step that verifies that the volume has the databases.
func (r *reconciler) volumeStep() component.Step {
	present := func(context.Context) error {
		if _, err := os.Stat(r.Path(deployment.OnVolume("/var/lib/mysql") + "/data/mysql")); err != nil {
			return fmt.Errorf("the volume %s/%s-0 in Ceph does not have OpenStack's databases; restore that image, or "+
				"run roost openstack restore with a backup: %w", spec.ServicePool, spec.CloudGroup, err)
		}
		return nil
	}
	return component.Step{Name: "volume", Check: present, Apply: present, Permanent: true}
}

func (r *reconciler) moveDatabases(ctx context.Context) error {
	if err := r.stopServices(ctx); err != nil {
		return err
	}
	script := component.File{Path: moveScriptPath, Mode: 0o644, Text: moveScript}
	if err := errors.Join(script.Write(r.Root), moveUnit().Unit().File().Write(r.Root)); err != nil {
		return err
	}
	return r.Machine.RunUnit(ctx, unitMove)
}

// staleServices returns the condition for the rows that services registered under the name of a controller.
const staleServices = " WHERE deleted = 0 AND host != '" + siteHost + "' AND `binary` IN " +
	"('nova-conductor', 'nova-scheduler', 'nova-osapi_compute', 'nova-metadata', 'cinder-scheduler')"

func hasNoStaleServices(ctx context.Context, db Database) error {
	hosts, err := db.Query(ctx, "SELECT host FROM nova.services"+staleServices+
		" UNION SELECT host FROM cinder.services"+staleServices)
	if err == nil && len(hosts) > 0 {
		err = fmt.Errorf("services are still registered on %s", hosts[0])
	}
	return err
}

func deleteStaleServices(ctx context.Context, db Database) error {
	return execAll(ctx, db, "UPDATE nova.services SET deleted = id, deleted_at = UTC_TIMESTAMP()"+staleServices,
		"UPDATE cinder.services SET deleted = 1, deleted_at = UTC_TIMESTAMP()"+staleServices)
}

// Report adds this host's part in the cloud.
func (a *Agent) Report(c *spec.Config, status *api.ServiceStatus) {
	if c == nil || c.OpenStack == nil || !a.HasPart(a.Name()) {
		return
	}
	if status.OpenStack == nil {
		status.OpenStack = &api.OpenStackStatus{}
	}
	out := status.OpenStack
	cloud := a.CurrentPlacement().Cloud
	out.Ceph = a.HasPart(deployment.CephPart)
	out.Databases = a.reportDatabases(c)
	out.Standby = a.loaded.Load()
	if cloud != nil && !cloud.FailsOver() && a.Placed() {
		out.Moved = a.moved()
		out.Movable = !cloud.HasVolume() && a.localBytes() <= maxLocal
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	out.Finished = a.evacuator.finished
}

// findFullVolume detects that the volume with the databases has little space left.
func (a *Agent) findFullVolume(_ context.Context, _ *spec.Config, f *component.Faults) error {
	if !a.usesVolume() {
		return nil
	}
	var s unix.Statfs_t
	if err := unix.Statfs(filepath.Join("/", a.Root, deployment.VolumeDir), &s); err != nil {
		return fmt.Errorf("cannot read the usage of %s: %w", deployment.VolumeDir, err)
	}
	reportVolume(f, s.Blocks-s.Bfree, s.Bavail)
	return nil
}

// reportVolume computes the usage from blocks as df does. The services cannot use those that are reserved for root.
func reportVolume(f *component.Faults, used, available uint64) {
	percent := 100 * used / max(used+available, 1)
	f.Measure("openstack-volume-full", "openstack", nil, float64(percent),
		fmt.Sprintf("%d %% of the volume with OpenStack's databases is used", percent))
}

// localBytes returns the size of glance's files. The databases are small in comparison.
func (a *Agent) localBytes() (sum int64) {
	_ = filepath.WalkDir(filepath.Join("/", a.Root, deployment.ImagesDir),
		func(_ string, entry fs.DirEntry, err error) error {
			if err != nil {
				return nil // an image was just deleted
			}
			if info, err := entry.Info(); err == nil {
				sum += info.Sys().(*syscall.Stat_t).Blocks * 512 // raw images are sparse
			}
			return nil
		})
	return sum
}
