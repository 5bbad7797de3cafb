package control

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/backup/dump"
	"roost/appliance/backup/dump/dumptest"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestOnlySeedRestoresOpenStack starts a blank controller with a backup that contains a dump.
func TestOnlySeedRestoresOpenStack(t *testing.T) {
	for name, c := range map[string]struct {
		file    string
		cloud   *api.Cloud
		stored  *api.Placement
		ordered bool
	}{
		"seed":             {file: backup.FromSeed, ordered: true},
		"seed with volume": {file: backup.FromSeed, cloud: &api.Cloud{Volume: api.Moved}, ordered: true},
		"repair":           {file: "hourly"},
		"later repair": {
			file: backup.FromSeed, stored: &api.Placement{Revision: 1, Databases: api.CloudDatabases{Series: "2025.1"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRestoreRig(t)
			content := dumptest.New("db")
			r.update(func(tx *store.Tx) {
				config := store.Configs().Get(tx, "first")
				p := store.Placement(tx).Clone()
				config.OpenStack = &spec.OpenStack{}
				store.FirstConfig(tx, "first", config)
				p.Cloud = c.cloud
				p.Databases.Series = "2025.1"
				p.Databases.Restore.ID = "old"
				store.Placements().Put(tx, p)
			})
			r.check(dump.Seed(r.config.dumpDir(), "old", r.now, bytes.NewReader(content)))
			next := r.controller("next", false)
			next.hostKey = r.config.hostKey
			next.existing = true
			next.placement = c.stored
			path := backup.PathOf(next.Dir, c.file)
			r.check(os.MkdirAll(filepath.Dir(path), 0o700))
			r.check(os.WriteFile(path, r.backUp(), 0o600))
			r.open(next)

			var got api.CloudDatabases
			r.update(func(tx *store.Tx) { got = store.Placement(tx).Databases })
			if got.Series != "2025.1" || got.Restore.Pending() != c.ordered ||
				got.Restore.IfMissing != (c.cloud != nil) {
				t.Fatalf("the placement has %+v", got)
			}
			if !c.ordered {
				return
			}
			r.check(r.backups.Create(t.Context(), "hourly")) // deletes dumps that are not needed
			file, err := r.dumps.Staged(t.Context(), "next", got.Restore.ID)
			r.check(err)
			defer file.Close()
			if staged, _ := io.ReadAll(file); !bytes.Equal(staged, content) {
				t.Error("the staged dump differs")
			}
		})
	}
}
