package verify

import (
	"cmp"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

const (
	tableName = "verification" // frozen: stored
	lastRun   = "last"         // frozen: the only record that release 0.4 shows
)

// Actions of operations and of the audit log.
const (
	actionVerify = "verify site"
	actionDrill  = "drill host"
)

// run is a stored verification, without its results. Release 0.4 reads it as an [api.Verification].
type run struct {
	api.Verification
	Cancelable bool     `json:"cancelable,omitempty"`
	Canceled   bool     `json:"canceled,omitempty"`
	Code       api.Code `json:"code,omitempty"`
}

// runs holds the last verification under lastRun, and the earlier ones under their IDs.
func runs() store.Table[run] { return store.TableOf[run](tableName) }

// replaceLastRun stores a new verification, and keeps the previous one.
func replaceLastRun(tx *store.Tx, v api.Verification) {
	if previous := runs().Get(tx, lastRun); previous != nil {
		runs().PutAs(tx, previous.ID, previous)
	}
	runs().PutAs(tx, lastRun, &run{Verification: v})
}

// records presents the verifications as operations. It implements the interface Records of package operation.
type records struct{}

func (records) Tables() []string { return []string{tableName} }

func (records) List(tx *store.Tx) (list []api.Operation) {
	for _, r := range runs().Scan(tx) {
		op := api.Operation{
			ID: r.ID, Kind: api.OperationVerifySite, Action: actionVerify, Subject: "site", By: r.By,
			State: r.State, Step: r.Step, Started: r.Started, Ended: r.Ended, Code: r.Code,
			Cancelable: r.Cancelable && r.State == api.Running, Canceled: r.Canceled,
		}
		if r.Drill != nil {
			op.Action = actionDrill
			op.Subject = "host/" + r.Drill.Name
		}
		switch {
		case r.State == api.Failed:
			op.Step = ""
			op.Error = r.Step
		case r.Canceled && r.State == api.Running:
			op.Error = operation.ErrCanceled.Error()
		}
		list = append(list, op)
	}
	return list
}

// Put changes the last verification, because only that can be in progress.
func (records) Put(tx *store.Tx, op api.Operation) {
	r := runs().Get(tx, lastRun)
	if r == nil || r.ID != op.ID {
		return
	}
	r.By = op.By
	r.State = op.State
	r.Step = cmp.Or(op.Step, op.Error)
	r.Started = op.Started
	r.Ended = op.Ended
	r.Cancelable = op.Cancelable
	r.Canceled = op.Canceled
	r.Code = op.Code
	runs().PutAs(tx, lastRun, r)
}

func (records) Delete(tx *store.Tx, id string) { runs().Delete(tx, id) }

// results holds the results of each host.
func results() store.Table[hostResults] { return store.TableOf[hostResults]("verification-results") }

type hostResults struct {
	Checks []api.CheckResult `json:"checks,omitempty"`
	Drill  []api.CheckResult `json:"drill,omitempty"`
}

func editResults(tx *store.Tx, host string, edit func(*hostResults)) {
	r := cmp.Or(results().Get(tx, host), &hostResults{})
	edit(r)
	results().PutAs(tx, host, r)
}
