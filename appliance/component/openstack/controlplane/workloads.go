package controlplane

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// workloadRow is a VM and the columns of its migration, which are null if none is in progress.
type workloadRow struct {
	api.Workload
	api.Migration
	ID string `json:"id"`
}

// workloadsIn returns the query for the VMs of one cell, with one more than the limit and the migrating ones first.
//
// The final statuses are those of migration_get_in_progress_by_host_and_node in nova/db/main/api.py, and "finished",
// which only awaits a confirmation. A crash of nova can leave another status behind, so the VM must also have a task.
func workloadsIn(cell string) string {
	return strings.NewReplacer("CELL", cell, "MOST", strconv.Itoa(api.MaxWorkloads+1)).Replace(
		`SELECT JSON_OBJECT('id', i.uuid, 'name', i.display_name, 'project', COALESCE(p.name, i.project_id),
	'host', i.host, 'state', i.vm_state, 'task', i.task_state, 'cpus', i.vcpus, 'memory', i.memory_mb * 1048576,
	'type', m.migration_type, 'source', m.source_compute, 'target', m.dest_compute, 'status', m.status,
	'started', DATE_FORMAT(m.created_at, '%Y-%m-%dT%H:%i:%sZ'), 'memoryTotal', m.memory_total,
	'memoryProcessed', m.memory_processed, 'memoryRemaining', m.memory_remaining)
FROM CELL.instances i
LEFT JOIN keystone.project p ON p.id = i.project_id
LEFT JOIN CELL.migrations m ON i.task_state IS NOT NULL
	AND m.id = (SELECT MAX(id) FROM CELL.migrations WHERE deleted = 0 AND instance_uuid = i.uuid)
	AND m.status NOT IN ('confirmed', 'reverted', 'error', 'failed', 'completed', 'cancelled', 'done', 'finished')
WHERE i.deleted = 0
ORDER BY m.id IS NULL, i.id LIMIT MOST`)
}

// Workloads returns the VMs of all hosts. This host must run the control plane.
func (a *Agent) Workloads(ctx context.Context, c *spec.Config) (list []api.Workload, err error) {
	if !a.Wanted(c) {
		return nil, errors.New("the control plane of OpenStack does not run on this host")
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return nil, err
	}
	err = r.withDatabase(func(ctx context.Context, db Database) error {
		for _, cell := range []string{"nova", "nova_cell0"} { // cell0 has the instances that could not be scheduled
			found, err := rows[workloadRow](ctx, db, workloadsIn(cell))
			if err != nil {
				return err
			}
			for _, row := range found {
				list = append(list, row.workload())
			}
		}
		return nil
	})(ctx)
	return list, err
}

func (r workloadRow) workload() api.Workload {
	w := r.Workload
	w.Kind = api.WorkloadVM
	w.Entity = api.VMEntity + r.ID
	if r.Migration.Status != "" {
		w.Migration = &r.Migration
	}
	return w
}
