package host

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// Operations returns the machine that publishes the installations, locks, restarts and conversions of hosts.
// Shutdowns and rollbacks have the kind of restarts.
func Operations() operation.Machine {
	return operation.Machine{
		Kinds: []string{
			api.OperationInstallHost, api.OperationLockHost, api.OperationRestartHost, api.OperationEncryptHost,
		},
		Tables: []string{"host"}, Current: currentOperations, Result: operationResult,
	}
}

func currentOperations(tx *store.Tx) (list []operation.Observation) {
	for _, h := range store.Hosts().Scan(tx) {
		for _, seen := range []*operation.Observation{
			installationOf(h), lockOf(h), restartOf(h), powerOffOf(h), rollbackOf(h), conversionOf(h),
		} {
			if seen != nil {
				seen.Subject = "host/" + h.Name
				list = append(list, *seen)
			}
		}
	}
	return list
}

func installationID(h *api.Host) string {
	if h.Approval == nil {
		return ""
	}
	return operation.DerivedID(api.OperationInstallHost, fmt.Sprint(h.ID, h.Approval.Time.UnixNano()))
}

func installationOf(h *api.Host) *operation.Observation {
	if h.Approval == nil || h.Phase == api.Discovered || h.Phase == api.InService {
		return nil
	}
	op := api.Operation{
		ID: installationID(h), Kind: api.OperationInstallHost, Action: "install host",
		By: h.Approval.By, Started: h.Approval.Time, Step: string(h.Phase),
	}
	if h.InstallationFailed() {
		op.Error = cmp.Or(h.Reason, "the installation has failed")
	} else if h.Reason != "" {
		op.Step += ", " + h.Reason
	}
	return &operation.Observation{
		Operation: op, Instead: "remove the host with roost host forget " + h.Name,
		Recurrence: operation.Numbered, // the machine retries after a failure
	}
}

func lockOf(h *api.Host) *operation.Observation {
	lock := h.Lock
	if lock == nil || h.Administrative == api.Locked && !lock.MoveDisks {
		return nil
	}
	op := api.Operation{
		ID: lock.ID, Kind: api.OperationLockHost, Action: "lock host", By: lock.By, Started: lock.Time,
		Step: "moving its workloads",
	}
	recurrence := operation.Once
	if lock.MoveDisks {
		recurrence = operation.Numbered // it can be requested for a lock that is complete
		op.Action = actionMoveDisks
		op.Step = "moving the disks of its VMs to Ceph"
	}
	if len(lock.Left) > 0 {
		op.Step += fmt.Sprintf(", %d remain", len(lock.Left))
	}
	return &operation.Observation{
		Operation: op, Instead: "roost host unlock " + h.Name + " ends it", Recurrence: recurrence,
	}
}

const (
	actionMoveDisks = "move the disks of host"
	actionShutDown  = "shut down host"
	actionRollBack  = "roll back host"
)

func restartOf(h *api.Host) *operation.Observation {
	if h.Restart == nil || isOff(h) {
		return nil
	}
	op := api.Operation{
		ID: h.Restart.ID, Kind: api.OperationRestartHost, Action: "restart host",
		By: h.Restart.By, Started: h.Restart.Time, Step: "restarting", Blocker: stopBlocker(h),
	}
	return &operation.Observation{Operation: op}
}

// powerOffOf ends when the host is off, although its request remains. It ignores a shutdown of the site.
func powerOffOf(h *api.Host) *operation.Observation {
	if !isOff(h) || h.Restart.Site || h.Availability == api.Offline {
		return nil
	}
	op := api.Operation{
		ID: h.Restart.ID, Kind: api.OperationRestartHost, Action: actionShutDown,
		By: h.Restart.By, Started: h.Restart.Time, Step: "shutting down", Blocker: stopBlocker(h),
	}
	return &operation.Observation{Operation: op}
}

// stopBlocker returns why a host does not act on its request to restart or shut down, or "". A host that has reported
// since the request is offline because of it.
func stopBlocker(h *api.Host) string {
	switch offline := h.Availability == api.Offline; {
	case offline && h.LastSeen.Before(h.Restart.Time):
		return "the host is offline; see roost host show " + h.Name
	case offline || h.Stop == nil || h.Restart.Now || h.Restart.Force:
		return ""
	}
	return strings.Join(h.Stop.Blockers, "; ")
}

// rollbackOf shows a rollback until the host has accepted it. It ignores those of an undo, which have an attempt.
func rollbackOf(h *api.Host) *operation.Observation {
	if h.Software.Rollback == "" || h.Software.Attempt != "" {
		return nil
	}
	op := api.Operation{
		ID: h.Software.Rollback, Kind: api.OperationRestartHost, Action: actionRollBack, Step: "rolling back",
	}
	return &operation.Observation{Operation: op, AuditSubject: "host/" + h.ID}
}

func conversionID(h *api.Host) string { return operation.DerivedID(api.OperationEncryptHost, h.ID) }

func conversionOf(h *api.Host) *operation.Observation {
	e := h.Encryption
	isRequested := h.EncryptionRequest != nil && h.EncryptionRequest.Action == api.Encrypt
	if e == nil || e.State == api.Encrypted || e.State == api.Unencrypted && !isRequested {
		return nil
	}
	op := api.Operation{
		ID: conversionID(h), Kind: api.OperationEncryptHost, Action: "encrypt host",
		Step: "preparing", Blocker: e.Error,
	}
	switch e.State {
	case api.EncryptionPending:
		op.Step = "waiting for the next boot"
	case api.Encrypting:
		op.Step = "encrypting the state partition"
		op.Progress = e.Percent
	}
	return &operation.Observation{Operation: op, AuditSubject: "host/" + h.ID, Recurrence: operation.Numbered}
}

func operationResult(tx *store.Tx, op api.Operation, _ time.Duration) error {
	hosts := store.Hosts().Scan(tx)
	i := slices.IndexFunc(hosts, func(h *api.Host) bool { return "host/"+h.Name == op.Subject })
	if i < 0 {
		return errors.New("the host was forgotten or renamed")
	}
	return resultOn(hosts[i], op)
}

// resultOn returns the result of an operation that the record of its host no longer shows.
func resultOn(h *api.Host, op api.Operation) error {
	switch op.Kind {
	case api.OperationInstallHost:
		if h.Phase != api.InService || installationID(h) != op.ID {
			return api.CodeCanceled.Errorf("its approval was replaced")
		}
	case api.OperationLockHost:
		isLocked := h.Lock != nil && h.Lock.ID == op.ID
		hasMoved := op.Action == actionMoveDisks && h.Cloud().Hypervisor && h.Cloud().LocalDisks.Count == 0
		if !isLocked && !hasMoved {
			return api.CodeCanceled.Errorf("the host was unlocked")
		}
	case api.OperationRestartHost:
		return restartResult(h, op)
	case api.OperationEncryptHost:
		if h.Encryption == nil {
			return operation.ErrUndecided
		}
		if h.Encryption.State != api.Encrypted || conversionID(h) != op.ID {
			return errors.New("the host is not encrypted; see roost host show " + h.Name)
		}
	}
	return nil
}

// restartResult returns the result of a restart, a shutdown or a rollback.
func restartResult(h *api.Host, op api.Operation) error {
	switch op.Action {
	case actionRollBack:
		return rollbackResult(&h.Software, op.ID)
	case actionShutDown:
		if h.Restart != nil && !isOff(h) {
			return api.CodeCanceled.Errorf("a restart has replaced it")
		}
	default:
		if isOff(h) {
			return api.CodeCanceled.Errorf("a shutdown has replaced it")
		}
	}
	return nil
}

func rollbackResult(s *api.Software, id string) error {
	switch {
	case s.Rollback == id || s.Phase.RollingBack():
		return operation.ErrUndecided
	case s.Phase == api.UpdateRolledBack:
		return nil
	}
	return errors.New(cmp.Or(s.Error, "the host has not rolled back"))
}
