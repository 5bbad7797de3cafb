package data

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/volume/health"
	"roost/appliance/spec"
)

// Snapshots have no backups. Kubernetes and OpenStack go on listing them as usable after Ceph has lost their data.

// Optional abilities of a [Cluster] and of a [Cloud].
type (
	clusterSnapshots interface {
		Snapshots(context.Context) ([]kubernetes.Snapshot, error)
	}
	cloudSnapshots interface {
		DiskSnapshots(context.Context) ([]vm.DiskSnapshot, error)
	}
)

var (
	_ clusterSnapshots = kubernetes.Claims{}
	_ cloudSnapshots   = (*vm.Manager)(nil)
)

// reportLostSnapshots reports the snapshots whose data is missing. If it cannot find out, it reports that instead of a
// failure, which would keep the workloads waiting.
func (r *run) reportLostSnapshots(ctx context.Context) error {
	if r.site.Ceph == nil {
		return nil
	}
	ofClaims, claimsErr := r.lostClaimSnapshots(ctx)
	ofDisks, disksErr := r.lostDiskSnapshots(ctx)
	lost := append(ofClaims, ofDisks...)
	if err := cmp.Or(claimsErr, disksErr); err != nil {
		lost = append(lost, uncheckedSnapshots(err))
	}
	return r.reportEach(ctx, lost)
}

// reportSnapshotsOf reports the missing snapshots that operators had taken of a backup's item in Ceph itself. Only the
// backup has a record of those.
func (r *run) reportSnapshotsOf(ctx context.Context, b *api.DataBackup) (err error) {
	var names []string
	switch {
	case r.site.Ceph == nil:
	case b.Kind == spec.DataRBD || b.Kind == spec.DataService:
		names, err = r.lostImageSnapshots(b)
	case b.Kind == spec.DataFiles && r.hasFiles():
		names, err = r.lostFileSnapshots(b)
	}
	var lost []api.MissingItem
	for _, name := range names {
		lost = append(lost, api.MissingItem{
			Item: "snapshot/" + name, Reason: "it is lost, and snapshots have no backups; take a new one if needed",
		})
	}
	if err != nil {
		lost = append(lost, uncheckedSnapshots(err))
	}
	return r.reportEach(ctx, lost)
}

func (r *run) lostImageSnapshots(b *api.DataBackup) (lost []string, err error) {
	saved, err := r.savedImages(b)
	disk := saved[onlyDisk]
	if err != nil || len(disk.Snapshots) == 0 {
		return nil, err
	}
	response, err := r.worker.Call(worker.Request{Describe: disk.Image})
	if err != nil {
		return nil, err
	}
	for _, name := range disk.Snapshots {
		exists := response.Image != nil && slices.Contains(response.Image.Snapshots, name)
		if !exists && !strings.HasPrefix(name, health.SnapshotPrefix) { // Roost takes those before a repair
			lost = append(lost, disk.Image+"@"+name)
		}
	}
	return lost, nil
}

func (r *run) lostFileSnapshots(b *api.DataBackup) (lost []string, err error) {
	if !slices.Contains(b.Files, snapshotsFile) {
		return nil, nil
	}
	var saved []string
	if err := r.readJSON(b, snapshotsFile, &saved); err != nil {
		return nil, err
	}
	response, err := r.callFiles(worker.Tree{Action: worker.Snapshots})
	if err != nil {
		return nil, err
	}
	for _, name := range saved {
		if !slices.Contains(response.Snapshots, name) {
			lost = append(lost, filesName+name)
		}
	}
	return lost, nil
}

func uncheckedSnapshots(cause error) api.MissingItem {
	return api.MissingItem{Item: "snapshots", Reason: "cannot check them; repeat the restore: " + cause.Error()}
}

func (r *run) reportEach(ctx context.Context, lost []api.MissingItem) error {
	for _, s := range lost {
		if err := r.reportMissing(ctx, s.Item, s.Reason); err != nil {
			return err
		}
	}
	return nil
}

func lostSnapshot(name, removal string) api.MissingItem {
	return api.MissingItem{
		Item: "snapshot/" + name, Reason: "its data is lost, and snapshots have no backups; run " + removal,
	}
}

func (r *run) lostClaimSnapshots(ctx context.Context) (lost []api.MissingItem, err error) {
	cluster, ok := r.config.Cluster.(clusterSnapshots)
	if !ok || r.site.Kubernetes == nil {
		return nil, nil
	}
	all, err := cluster.Snapshots(ctx)
	for _, s := range all {
		switch isLost, err := r.isClaimSnapshotLost(s); {
		case err != nil:
			return lost, err
		case isLost:
			namespace, name, _ := strings.Cut(s.Name, "/")
			lost = append(lost, lostSnapshot(s.Name, "kubectl delete volumesnapshot --namespace "+namespace+" "+name))
		}
	}
	return lost, err
}

func (r *run) isClaimSnapshotLost(s kubernetes.Snapshot) (bool, error) {
	if s.Storage == kubernetes.InRBD {
		return r.isImageLost(path.Join(path.Dir(s.Handle), s.CephName+"+snapshot")) // as the volume driver names it
	}
	response, err := r.callFiles(worker.Tree{Action: worker.Check, Name: path.Base(s.Handle), Snapshot: s.CephName})
	return response.Lost, err
}

func (r *run) lostDiskSnapshots(ctx context.Context) (lost []api.MissingItem, err error) {
	cloud, ok := r.config.Cloud.(cloudSnapshots)
	if !ok || r.site.OpenStack == nil {
		return nil, nil
	}
	all, err := cloud.DiskSnapshots(ctx)
	for _, s := range all {
		response, err := r.worker.Call(worker.Request{Describe: vm.VolumeImage(s.Volume)})
		if err != nil {
			return lost, err
		}
		if response.Image != nil && slices.Contains(response.Image.Snapshots, "snapshot-"+s.ID) { // as cinder names it
			continue
		}
		name := cmp.Or(s.Name, s.ID)
		removal := "openstack volume snapshot delete " + s.ID
		ofVM, byNova := strings.CutPrefix(s.Name, "snapshot for ")
		if byNova && strings.Contains(ofVM, "@") {
			name = ofVM
			removal = fmt.Sprintf("roost vm snapshot %s --delete", strings.Replace(ofVM, "@", " ", 1))
		}
		lost = append(lost, lostSnapshot(name, removal))
	}
	return lost, err
}
