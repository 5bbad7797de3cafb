package repair

import (
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/volume/health"
	"roost/appliance/store"
)

const (
	tableName     = "volume-repair" // frozen: stored
	subjectPrefix = "volume/"
)

// record is a stored repair. Release 0.4 reads it as an [api.VolumeRepair].
type record struct {
	api.VolumeRepair
	By string `json:"by,omitempty"` // absent if release 0.4 has written it
}

// table holds the repairs by the names of their snapshots, which sort by time.
func table() store.Table[record] { return store.TableOf[record](tableName) }

// snapshotOf returns the name of the snapshot of an operation.
func snapshotOf(id string) string { return health.SnapshotPrefix + id }

// id returns the ID of the repair's operation.
func (r *record) id() string { return strings.TrimPrefix(r.Snapshot, health.SnapshotPrefix) }

// records presents the repairs as operations. It implements the interface Records of package operation.
type records struct{}

func (records) Tables() []string { return []string{tableName} }

func (records) List(tx *store.Tx) (list []api.Operation) {
	for _, r := range table().Scan(tx) {
		op := api.Operation{
			ID: r.id(), Kind: api.OperationRepairVolume, Action: actionRepair, Subject: subjectPrefix + r.Volume,
			By: r.By, State: r.State, Started: r.Started, Ended: r.Ended, Error: r.Error,
		}
		if !op.HasEnded() {
			op.Step = "repairing the file system on " + r.HostName
		}
		list = append(list, op)
	}
	return list
}

// Put needs the record that the request has prepared.
func (records) Put(tx *store.Tx, op api.Operation) {
	r := table().Get(tx, snapshotOf(op.ID))
	if r == nil {
		return
	}
	r.By = op.By
	r.State = op.State
	r.Started = op.Started
	r.Ended = op.Ended
	r.Error = op.Error
	table().PutAs(tx, r.Snapshot, r)
}

func (records) Delete(tx *store.Tx, id string) { table().Delete(tx, snapshotOf(id)) }
