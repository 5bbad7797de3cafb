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
		for _, seen := range []*operation.Observation{installationOf(h), lockOf(h), restartOf(h), conversionOf(h)} {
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
	return &operation.Observation{Operation: op, Instead: "remove the host with roost host forget " + h.Name}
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
	if lock.MoveDisks {
		op.Action = actionMoveDisks
		op.Step = "moving the disks of its VMs to Ceph"
	}
	if len(lock.Left) > 0 {
		op.Step += fmt.Sprintf(", %d remain", len(lock.Left))
	}
	return &operation.Observation{Operation: op, Instead: "roost host unlock " + h.Name + " ends it"}
}

const actionMoveDisks = "move the disks of host"

// restartOf ignores a shutdown, whose request remains while the host is off.
func restartOf(h *api.Host) *operation.Observation {
	if h.Restart == nil || isOff(h) {
		return nil
	}
	op := api.Operation{
		ID: h.Restart.ID, Kind: api.OperationRestartHost, Action: "restart host",
		By: h.Restart.By, Started: h.Restart.Time, Step: "restarting",
	}
	if h.Stop != nil && h.Availability != api.Offline && !h.Restart.Now && !h.Restart.Force {
		op.Blocker = strings.Join(h.Stop.Blockers, "; ")
	}
	return &operation.Observation{Operation: op}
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
	return &operation.Observation{Operation: op, AuditSubject: "host/" + h.ID}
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
		if isOff(h) {
			return api.CodeCanceled.Errorf("a shutdown has replaced it")
		}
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
