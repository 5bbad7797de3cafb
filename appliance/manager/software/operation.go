package software

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
	"roost/images"
)

// OperationSource publishes the updates as operations. A cancellation aborts one.
func (m *Manager) OperationSource() operation.Source {
	return operation.Source{Tables: []string{"update", "host"}, List: updateOperations, Cancel: m.cancelOperation}
}

func updateOperations(tx *store.Tx) (list []api.Operation) {
	for _, u := range store.Updates().Scan(tx) {
		list = append(list, operationOf(u, completingHosts(tx, u)))
	}
	return list
}

func (m *Manager) cancelOperation(ctx context.Context, by store.Actor, id string) (*api.Operation, error) {
	u, err := m.Abort(ctx, by, id)
	if problem, ok := err.(*api.Problem); ok && problem.Kind == api.Conflict {
		return nil, problem.WithCode(api.CodeNotCancelable)
	}
	if err != nil {
		return nil, err
	}
	var op api.Operation
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		op = operationOf(u, completingHosts(tx, u))
		return nil
	})
	return &op, err
}

// operationOf returns an update as an operation, which has failed unless every host is done. An aborted one runs
// until none of its hosts is completing it.
func operationOf(u *api.Update, completing []string) api.Operation {
	op := api.Operation{
		ID: u.ID, Kind: api.OperationUpdate, Action: "update site",
		Subject: releaseSubject(u.Release.Name, u.Release.Version), By: u.By, State: api.Running, Started: u.Started,
	}
	if u.Undoes != "" {
		op.Action = "undo update"
	}
	if len(completing) > 0 {
		op.Canceled = true
		op.Code = api.CodeCanceled
		op.Error = u.Reason
		op.Step = "completing the update of " + hostList(completing)
		return op
	}
	if u.State == api.Done {
		op.State = api.Done
		op.Ended = u.Finished
		if !allDone(u) || u.Reason != "" {
			op.State = api.Failed
			op.Error = cmp.Or(u.Reason, summary(u))
		}
		if u.ReasonCode == api.CodeAborted {
			op.Canceled = true
			op.Code = api.CodeCanceled
		}
		return op
	}
	op.Cancelable = true
	op.Progress = 100 * count(u, done) / max(len(u.Hosts), 1)
	var names []string
	for _, h := range u.Hosts {
		if h.State == running {
			names = append(names, h.Name)
		}
	}
	switch {
	case u.State == api.Paused:
		op.Step = "paused"
		op.Code = api.CodePaused
		op.Blocker = u.Reason + "; see roost update status"
	case len(names) > 0:
		op.Step = "updating " + hostList(names)
	case u.WaitsFor != "":
		op.Step = u.Reason
	default:
		op.Step = "waiting"
		op.Blocker = u.Reason
	}
	return op
}

// hostList returns the names of a few hosts, and the number of more.
func hostList(names []string) string {
	if len(names) > 3 {
		return fmt.Sprintf("%d hosts", len(names))
	}
	return strings.Join(names, ", ")
}

func releaseSubject(name string, version images.Version) string {
	return "release/" + name + ":" + string(version)
}

// Stagings returns the machine that publishes each order to stage a release, until all its hosts have the release.
func Stagings() operation.Machine {
	return operation.Machine{
		Kinds: []string{api.OperationStageRelease}, Tables: []string{"host"},
		Current: currentStagings, Result: stagingResult,
	}
}

// stagingsByOrder returns the hosts of each order, by its ID.
func stagingsByOrder(tx *store.Tx) map[string][]api.HostStaging {
	orders := map[string][]api.HostStaging{}
	for _, h := range api.StagingOf(store.Hosts().Scan(tx)).Hosts {
		orders[h.Order.ID] = append(orders[h.Order.ID], h)
	}
	return orders
}

func currentStagings(tx *store.Tx) (list []operation.Observation) {
	for id, hosts := range stagingsByOrder(tx) {
		remaining := slices.DeleteFunc(slices.Clone(hosts), func(h api.HostStaging) bool {
			return h.State == api.StageComplete || h.State == api.StageInstalling
		})
		if len(remaining) == 0 {
			continue
		}
		order := hosts[0].Order
		op := api.Operation{
			ID: id, Kind: api.OperationStageRelease, Action: "stage release",
			Subject: releaseSubject(order.Name, order.Version),
			Step:    fmt.Sprintf("downloading on %d of %d hosts", len(remaining), len(hosts)),
		}
		missing := 0
		for _, h := range remaining {
			missing += 100 - h.Progress
			if h.Note != "" && op.Blocker == "" {
				op.Blocker = "host " + h.Name + ": " + h.Note
			}
		}
		op.Progress = (100*len(hosts) - missing) / len(hosts)
		list = append(list, operation.Observation{
			Operation: op, AuditSubject: "release/" + string(order.Release),
			Instead: "roost update stage --discard ends it, and deletes all staged releases",
		})
	}
	return list
}

func stagingResult(tx *store.Tx, op api.Operation, _ time.Duration) error {
	if len(stagingsByOrder(tx)[op.ID]) == 0 {
		return api.CodeCanceled.Errorf("it was discarded or replaced")
	}
	return nil
}
