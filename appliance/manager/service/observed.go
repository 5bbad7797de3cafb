package service

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// confirmationTime is how long a change that the site has started by itself must be absent before it counts as
// complete. Its steps have gaps, and a host does not report it just after a restart of its daemon.
const confirmationTime = 45 * time.Second

// Machine returns the machine that publishes the changes of the placement, and those that hosts report. It leaves out
// the changes that have not started.
func (m *Manager) Machine() operation.Machine {
	return operation.Machine{
		Kinds: []string{
			api.OperationJoin, api.OperationMove, api.RemoveHost, api.OperationReplicate, api.OperationRetireDisk,
			api.OperationRebuild, api.OperationRepairCeph, api.Upgrade, api.OperationRestoreOpenStack,
			api.OperationRotateSecrets,
		},
		Tables:  []string{"placement", "host"},
		Current: func(tx *store.Tx) []operation.Observation { return observations(store.Placement(tx), m.facts(tx)) },
		Result: func(tx *store.Tx, op api.Operation, absent time.Duration) error {
			return resultOf(store.Placement(tx), m.facts(tx), op, absent)
		},
	}
}

// Subjects of operations and of the audit log.
const (
	subjectCeph      = "component/ceph"
	subjectOpenStack = "component/openstack"
)

func observations(p *api.Placement, f *facts) (list []operation.Observation) {
	changes := operations(p, f)
	for _, change := range changes {
		if seen := observeChange(p, f, change); seen != nil {
			list = append(list, *seen)
		}
	}
	for _, seen := range []*operation.Observation{observeRebuild(p, changes), observeRepair(p, f), observeRestore(p)} {
		if seen != nil {
			list = append(list, *seen)
		}
	}
	return list
}

// observeChange completes an operation of the site's status. It copies only the fields that a host may report.
func observeChange(p *api.Placement, f *facts, change api.Operation) *operation.Observation {
	seen := &operation.Observation{Operation: api.Operation{
		ID: operation.DerivedID(change.Kind, change.Subject), Kind: change.Kind, Subject: "host/" + change.Subject,
		By: actor().Name, Step: change.Step, Progress: change.Progress, Blocker: change.Blocker,
	}}
	seen.Recurrence = operation.Numbered
	switch change.Kind {
	case api.OperationJoin:
		seen.Action = "start control planes"
		seen.Recurrence = operation.Replacing
	case api.OperationMove:
		seen.Action = "move to subnets"
		seen.Recurrence = operation.Replacing
	case api.OperationReplicate:
		seen.Action = "replicate data"
		seen.Recurrence = operation.Replacing
		seen.Subject = subjectCeph
	case api.OperationRetireDisk:
		seen.Action = "retire disk"
		seen.Subject = "disk/" + change.Subject
		seen.Instead = "remove leave from the disk's entry with roost site config --edit"
	case api.RemoveHost:
		observeRemoval(p, f, change.Subject, seen)
	case api.Upgrade:
		seen.ID = operation.DerivedID(change.Kind, string(p.Ceph.Series))
		seen.Action = "upgrade Ceph"
		seen.Subject = subjectCeph
		seen.By = ""
		seen.AuditSubject = subjectCeph
	case api.OperationRotateSecrets:
		rotation := p.Secrets.Rotation
		seen.ID = cmp.Or(rotation.ID, seen.ID)
		seen.Action = "rotate secrets"
		seen.Subject = "site"
		seen.By = rotation.By
		seen.Started = rotation.Started
	default:
		return nil
	}
	return seen
}

func observeRemoval(p *api.Placement, f *facts, name string, seen *operation.Observation) {
	seen.Action = "forget host"
	seen.By = ""
	for _, d := range p.Departures {
		if d.Name != name || d.State == api.Removed {
			continue
		}
		seen.AuditSubject = "host/" + d.Host
		if h := f.Host(d.Host); d.State == api.Draining && site.Drains(h) {
			seen.By = h.Lock.By
			seen.Instead = "roost host unlock " + name + " ends it"
		}
	}
}

func observeRebuild(p *api.Placement, changes []api.Operation) *operation.Observation {
	if p.Rebuild == nil {
		return nil
	}
	op := api.Operation{
		ID: operation.DerivedID(api.OperationRebuild, api.Ceph), Kind: api.OperationRebuild, Action: "rebuild monitors",
		Subject: subjectCeph, Step: string(p.Rebuild.State),
	}
	for _, change := range changes {
		if change.Kind == api.OperationRebuild {
			op.Step = cmp.Or(change.Step, op.Step)
			op.Blocker = change.Blocker
		}
	}
	return &operation.Observation{Operation: op, AuditSubject: subjectCeph, Recurrence: operation.Numbered}
}

func repairID(id int64) string {
	return operation.DerivedID(api.OperationRepairCeph, strconv.FormatInt(id, 10))
}

func observeRepair(p *api.Placement, f *facts) *operation.Observation {
	if p.Repair == nil {
		return nil
	}
	op := api.Operation{
		ID: repairID(p.Repair.ID), Kind: api.OperationRepairCeph, Action: "repair Ceph", Subject: subjectCeph,
		Step: ceph.DescribeRepair(p.Repair, f.Facts), Started: time.UnixMicro(p.Repair.ID).UTC(),
	}
	return &operation.Observation{Operation: op, AuditSubject: subjectCeph}
}

// restoreID differs from the ID of the order, which for a return to the snapshot is that of an update.
func restoreID(order string) string { return operation.DerivedID(api.OperationRestoreOpenStack, order) }

func observeRestore(p *api.Placement) *operation.Observation {
	order := p.Databases.Restore
	if order.ID == "" {
		return nil
	}
	seen := &operation.Observation{Operation: api.Operation{
		ID: restoreID(order.ID), Kind: api.OperationRestoreOpenStack, Action: "restore openstack",
		Subject: subjectOpenStack, Step: "restoring the databases from their " + order.From, Error: order.Error,
	}}
	seen.Recurrence = operation.Numbered // an order that has failed may be tried again
	if order.From == api.FromDump {
		seen.AuditSubject = subjectOpenStack
	} else {
		seen.By = actor().Name
	}
	return seen
}

// resultOf returns the result of an operation that the placement and the hosts no longer show.
func resultOf(p *api.Placement, f *facts, op api.Operation, absent time.Duration) error {
	_, name, _ := strings.Cut(op.Subject, "/")
	switch op.Kind {
	case api.RemoveHost:
		isRemoved := slices.ContainsFunc(p.Departures, func(d api.Departure) bool {
			return d.Name == name && d.State == api.Removed && !d.Since.Before(op.Started)
		})
		if !isRemoved && f.Named(name) != nil {
			return api.CodeCanceled.Errorf("the host was unlocked")
		}
	case api.Upgrade:
		if p.Ceph.Stage != "" && op.ID == operation.DerivedID(api.Upgrade, string(p.Ceph.Series)) {
			return errors.New("the site no longer runs Ceph")
		}
	case api.OperationRepairCeph:
		return repairResult(f, op)
	case api.OperationRestoreOpenStack:
		if restoreID(p.Databases.Restored) != op.ID {
			return errors.New("its order was replaced or removed")
		}
	case api.OperationJoin, api.OperationMove:
		if f.Named(name) == nil {
			return errForgotten
		}
		return confirm(absent, f.Named(name))
	case api.OperationRetireDisk:
		return retirementResult(f, name, absent)
	case api.OperationReplicate:
		return confirm(absent, f.Coordinator(p, p.Managers))
	}
	return nil
}

var errForgotten = errors.New("the host was forgotten")

// confirm returns nil once a change has been absent for long enough, unless its host cannot report. h may be nil.
func confirm(absent time.Duration, h *api.Host) error {
	if absent < confirmationTime || !site.Online(h) || h.Operational != api.Enabled {
		return operation.ErrUndecided
	}
	return nil
}

func repairResult(f *facts, op api.Operation) error {
	for _, h := range f.Hosts {
		switch result := h.CephRepair; {
		case result == nil || repairID(result.ID) != op.ID:
		case result.Error != "":
			return errors.New(result.Error)
		default:
			return nil
		}
	}
	return errors.New("it has expired without a result")
}

// retirementResult returns the result for a disk, which is named HOST:PATH.
func retirementResult(f *facts, disk string, absent time.Duration) error {
	name, path, _ := strings.Cut(disk, ":")
	h := f.Named(name)
	if h == nil {
		return errForgotten
	}
	stays := func(d spec.CephDisk) bool { return d.Path == path && !d.Leave }
	if f.Config != nil && f.Config.Ceph != nil && slices.ContainsFunc(f.Config.Ceph.On(name), stays) {
		return api.CodeCanceled.Errorf("the disk no longer has the setting leave")
	}
	return confirm(absent, h)
}
