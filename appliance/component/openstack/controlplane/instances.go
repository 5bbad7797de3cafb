package controlplane

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Instances are read from nova's tables: the API would spend a second of Python on a thousand of them. Each
// hypervisor reports its own VMs that have crashed or are paused.

// instance is a VM in an abnormal or transitional state (nova/db/main/models.py).
type instance struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	State string    `json:"state"` // vm_state
	Task  string    `json:"task"`  // task_state
	Fault string    `json:"fault"` // message of the last fault
	Began time.Time `json:"began"` // start of the last action
}

const maxInstances = 300

// instancesIn returns the query for such instances in one cell. An instance's last row is selected by MAX(id); with
// ORDER BY and LIMIT, MariaDB would scan the table backwards for each instance.
func instancesIn(cell string) string {
	return strings.NewReplacer("CELL", cell, "MOST", strconv.Itoa(maxInstances)).Replace(
		`SELECT JSON_OBJECT('id', i.uuid, 'name', i.display_name, 'state', i.vm_state, 'task', i.task_state,
	'fault', f.message, 'began', DATE_FORMAT(a.start_time, '%Y-%m-%dT%H:%i:%sZ'))
FROM CELL.instances i
LEFT JOIN CELL.instance_faults f
	ON f.id = (SELECT MAX(id) FROM CELL.instance_faults WHERE instance_uuid = i.uuid)
LEFT JOIN CELL.instance_actions a
	ON a.id = (SELECT MAX(id) FROM CELL.instance_actions WHERE instance_uuid = i.uuid)
WHERE i.deleted = 0 AND (i.vm_state IN ('error', 'resized', 'building') OR i.task_state IS NOT NULL)
ORDER BY i.uuid LIMIT MOST`)
}

// affinityViolation lists the VMs of an anti-affinity server group that run on the same host.
type affinityViolation struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Host     string `json:"host"`
	Machines string `json:"machines"`
}

// affinityQuery finds these violations, unless there is only one compute host.
const affinityQuery = `SELECT JSON_OBJECT('id', g.uuid, 'name', g.name, 'host', i.host,
	'machines', GROUP_CONCAT(i.display_name ORDER BY i.display_name SEPARATOR ', '))
FROM nova_api.instance_group_policy p JOIN nova_api.instance_groups g ON g.id = p.group_id
JOIN nova_api.instance_group_member m ON m.group_id = g.id
JOIN nova.instances i ON i.uuid = m.instance_uuid AND i.deleted = 0
WHERE p.policy IN ('anti-affinity', 'soft-anti-affinity')
	AND (SELECT COUNT(*) FROM nova.services s WHERE s.deleted = 0 AND s.` + "`binary`" + ` = 'nova-compute') > 1
GROUP BY g.id, i.host HAVING COUNT(*) > MAX(COALESCE(JSON_VALUE(p.rules, '$.max_server_per_host'), 1)) LIMIT 100`

// findInstances detects faults of VMs. It returns an error if the database does not respond.
func (a *Agent) findInstances(ctx context.Context, c *spec.Config, f *component.Faults) error {
	r, err := a.newReconciler(c)
	if err != nil {
		return err
	}
	var instances []instance
	var groups []affinityViolation
	err = r.withDatabase(func(ctx context.Context, db Database) error {
		for _, cell := range []string{"nova", "nova_cell0"} { // cell0 has the instances that could not be scheduled
			found, err := rows[instance](ctx, db, instancesIn(cell))
			if err != nil {
				return err
			}
			instances = append(instances, found...)
		}
		var err error
		groups, err = rows[affinityViolation](ctx, db, affinityQuery)
		return err
	})(ctx)
	if err != nil {
		return err
	}
	for _, m := range instances {
		m.report(f)
	}
	for _, g := range groups {
		f.Add("machines-together", "openstack/group/"+g.ID, component.Names{"GROUP": g.ID},
			fmt.Sprintf("virtual machines %s of group %s all run on %s", g.Machines, g.Name, g.Host))
	}
	return nil
}

// rows decodes the result of a query that returns one JSON object per row.
func rows[T any](ctx context.Context, db Database, query string) ([]T, error) {
	texts, err := db.Query(ctx, query)
	if err != nil {
		return nil, err
	}
	list := make([]T, len(texts))
	for i, text := range texts {
		if err := json.Unmarshal([]byte(text), &list[i]); err != nil {
			return nil, fmt.Errorf("cannot read a row of the database: %w", err)
		}
	}
	return list, nil
}

// report adds the conditions of an instance.
func (m *instance) report(f *component.Faults) {
	entity := "openstack/machine/" + m.ID
	names := component.Names{"SERVER": m.ID}
	subject := "virtual machine " + m.Name
	fail := func(text string) {
		f.Add("machine-failed", entity, names, subject+" "+text).Next = "openstack server show " + m.ID
	}
	switch {
	case m.State == "error" && m.Fault != "":
		fail("failed: " + strings.TrimSuffix(m.Fault, "."))
	case m.State == "error":
		fail("failed")
	case m.Task != "" || m.State == "building":
		task := cmp.Or(strings.ReplaceAll(m.Task, "_", " "), m.State)
		f.Add("machine-change-long", entity, names, subject+" is not ready: "+task).Since = m.Began
	case m.State == "resized":
		c := f.Add("machine-unconfirmed", entity, names, subject+" was resized or migrated, and awaits confirmation")
		c.Since = m.Began
	}
}
