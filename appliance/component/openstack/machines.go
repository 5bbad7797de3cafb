package openstack

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Virtual machines are read from nova's tables: the API would take a second of Python for a thousand of them, and
// cannot be asked for those that stopped by themselves.

// instance is a virtual machine that does not simply run, or do what its owner wants (nova/db/main/models.py).
type instance struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	State string    `json:"state"` // vm_state
	Task  string    `json:"task"`  // what is done with it now
	Power int       `json:"power"` // of the machine in libvirt (nova/compute/power_state.py)
	Fault string    `json:"fault"` // last one
	Began time.Time `json:"began"` // last action
}

const (
	powerPaused  = 3
	mostMachines = 300
)

// instancesIn returns the query for them in one of nova's cells. The last condition is for those that nova recorded as
// stopped because they were: nobody asked for that action. The last row of a machine is the one with its greatest id;
// by ORDER BY and LIMIT, MariaDB would read the table backwards for each machine.
func instancesIn(cell string) string {
	return strings.NewReplacer("CELL", cell, "MOST", strconv.Itoa(mostMachines)).Replace(
		`SELECT JSON_OBJECT('id', i.uuid, 'name', i.display_name, 'state', i.vm_state, 'task', i.task_state,
	'power', i.power_state, 'fault', f.message, 'began', DATE_FORMAT(a.start_time, '%Y-%m-%dT%H:%i:%sZ'))
FROM CELL.instances i
LEFT JOIN CELL.instance_faults f
	ON f.id = (SELECT MAX(id) FROM CELL.instance_faults WHERE instance_uuid = i.uuid)
LEFT JOIN CELL.instance_actions a
	ON a.id = (SELECT MAX(id) FROM CELL.instance_actions WHERE instance_uuid = i.uuid)
WHERE i.deleted = 0 AND (i.vm_state IN ('error', 'resized', 'building') OR i.task_state IS NOT NULL
	OR i.vm_state = 'active' AND i.power_state IN (3, 4, 6)
	OR i.vm_state = 'stopped' AND a.action = 'stop' AND a.user_id IS NULL)
ORDER BY i.uuid LIMIT MOST`)
}

// together are machines of one group on one host, although the group is to keep them apart.
type together struct {
	ID       string `json:"id"`
	Name     string `json:"name"`
	Host     string `json:"host"`
	Machines string `json:"machines"`
}

// togetherQuery finds them, unless there is one host only.
const togetherQuery = `SELECT JSON_OBJECT('id', g.uuid, 'name', g.name, 'host', i.host,
	'machines', GROUP_CONCAT(i.display_name ORDER BY i.display_name SEPARATOR ', '))
FROM nova_api.instance_group_policy p JOIN nova_api.instance_groups g ON g.id = p.group_id
JOIN nova_api.instance_group_member m ON m.group_id = g.id
JOIN nova.instances i ON i.uuid = m.instance_uuid AND i.deleted = 0
WHERE p.policy IN ('anti-affinity', 'soft-anti-affinity')
	AND (SELECT COUNT(*) FROM nova.services s WHERE s.deleted = 0 AND s.` + "`binary`" + ` = 'nova-compute') > 1
GROUP BY g.id, i.host HAVING COUNT(*) > MAX(COALESCE(JSON_VALUE(p.rules, '$.max_server_per_host'), 1)) LIMIT 100`

// findMachines returns an error if the database does not answer.
func (h *Controller) findMachines(ctx context.Context, c *spec.Config, f *component.Faults) error {
	b, err := h.begin(c)
	if err != nil {
		return err
	}
	var machines []instance
	var groups []together
	err = b.asked(func(ctx context.Context, db Database) error {
		for _, cell := range []string{"nova", "nova_cell0"} { // the latter has those that no host could take
			found, err := rows[instance](ctx, db, instancesIn(cell))
			if err != nil {
				return err
			}
			machines = append(machines, found...)
		}
		var err error
		groups, err = rows[together](ctx, db, togetherQuery)
		return err
	})(ctx)
	if err != nil {
		return err
	}
	for _, m := range machines {
		m.tell(f, sync.OnceValue(func() string { return b.domain(ctx, m) }))
	}
	for _, g := range groups {
		f.Add("machines-together", "openstack/group/"+g.ID, component.Names{"GROUP": g.ID},
			fmt.Sprintf("virtual machines %s of group %s all run on %s", g.Machines, g.Name, g.Host))
	}
	return nil
}

// rows returns the rows of a query that makes a JSON object of each.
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

// tell adds what is wrong with a machine. domain returns what libvirt says of it, such as "shut off (crashed)": nova
// can be ten minutes behind, as after a restart of the machine or of its host.
func (m *instance) tell(f *component.Faults, domain func() string) {
	entity, names, who := "openstack/machine/"+m.ID, component.Names{"SERVER": m.ID}, "virtual machine "+m.Name
	fail := func(text, next string) {
		f.Add("machine-failed", entity, names, who+" "+text).Next = "openstack server " + next + " " + m.ID
	}
	switch {
	case m.State == "error" && m.Fault != "":
		fail("failed: "+strings.TrimSuffix(m.Fault, "."), "show")
	case m.State == "error":
		fail("failed", "show")
	case m.Task != "" || m.State == "building":
		what := cmp.Or(strings.ReplaceAll(m.Task, "_", " "), m.State)
		f.Add("machine-change-long", entity, names, who+" is not ready: "+what).Since = m.Began
	case m.State == "resized":
		c := f.Add("machine-unconfirmed", entity, names, who+" was resized or moved, which nobody has confirmed")
		c.Since = m.Began
	case m.State == "active" && m.Power == powerPaused && strings.HasPrefix(domain(), "paused"):
		fail("stands still, and nobody paused it; its disk may have failed or be full", "reboot --hard")
	case strings.Contains(domain(), "crashed") || strings.Contains(domain(), "failed"):
		fail("has stopped, and nobody asked for it", "start")
	}
}

// domain asks libvirt, whose answer is remembered for as long as the machine is off. It is empty if there is none.
func (b *bringUp) domain(ctx context.Context, m instance) string {
	h := b.controller
	key := m.ID + m.Began.String()
	h.mu.Lock()
	known := h.ends[key]
	h.mu.Unlock()
	if known != "" && m.State == "stopped" {
		return known
	}
	out, err := b.Machine.Run(ctx, nil, "virsh", "--connect", "qemu:///system", "domstate", "--reason", m.ID)
	if err != nil {
		return "" // libvirt does not run, which has an alarm of its own
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ends == nil || len(h.ends) > mostMachines {
		h.ends = map[string]string{}
	}
	h.ends[key] = strings.TrimSpace(string(out))
	return h.ends[key]
}
