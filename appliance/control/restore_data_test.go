package control

import (
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// setRecovery records the last loss of the site's data, and the last one that was restored.
func (r *restoreRig) setRecovery(emptied, recovered int64) {
	r.update(func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.Schema = 1
		p.Emptied = emptied
		store.Placements().Put(tx, p)
		store.DataBackups().PutAs(tx, store.DataBackupKind, &api.DataBackupStatus{Recovered: recovered})
	})
}

func (r *restoreRig) awaitsData() (awaits bool) {
	r.update(func(tx *store.Tx) { awaits = store.AwaitsData(tx) })
	return awaits
}

func TestRestoreOfLiveSiteKeepsStateOfData(t *testing.T) {
	r := newRestoreRig(t)
	withoutStatus := r.backUp()
	r.setRecovery(0, 0)
	beforeLoss := r.backUp()
	r.setRecovery(7, 7)
	r.restore(beforeLoss)
	if r.awaitsData() {
		t.Error("the site waits for data that it has restored")
	}
	r.setRecovery(8, 7)
	r.restore(withoutStatus)
	if !r.awaitsData() {
		t.Error("the empty site no longer waits for its data")
	}
}

func TestRestoreToNewMachineAwaitsData(t *testing.T) {
	for name, ceph := range map[string]*spec.Ceph{"with Ceph": {}, "without Ceph": nil} {
		t.Run(name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.addWorkers("w")
			r.setRecovery(0, 0)
			r.update(func(tx *store.Tx) {
				config := &spec.SiteConfig{}
				config.Ceph = ceph
				store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
				store.Placements().Put(tx, &api.Placement{Schema: 1, Revision: 1})
			})
			content := r.backUp()
			r.Close()
			config := r.config
			config.existing = true
			config.Dir = t.TempDir()
			path := backup.PathOf(config.Dir, backup.FromSeed)
			r.check(os.MkdirAll(filepath.Dir(path), 0o700))
			r.check(os.WriteFile(path, content, 0o600))
			r.open(config)
			if !r.awaitsData() {
				t.Fatal("the blank site does not wait")
			}
			r.update(func(tx *store.Tx) { // as a rebuild from surviving disks does
				p := store.Placement(tx).Clone()
				p.Generation++
				store.Placements().Put(tx, p)
			})
			if got := r.awaitsData(); got != (ceph == nil) {
				t.Errorf("with another generation of Ceph, it waits: %t", got)
			}
		})
	}
}
