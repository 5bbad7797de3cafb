package vm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

const (
	markPrefix = "roost:operation="
	markKey    = "roost_operation" // key in the metadata of a volume
	// incomplete is the description of a server until its creation has ended. Unlike a tag, it can change in any state.
	incomplete = "Roost is creating this VM."
	// stalledPolls is the number of queries, three minutes' worth, after which a deletion is forced. A failover of the
	// control plane loses RabbitMQ's messages, and neither nova nor cinder sends them again.
	stalledPolls = 90
)

// mark returns the tag of this operation's servers and images, which is also the description of its ports.
func (c *client) mark() string { return markPrefix + c.operation }

func isMark(tag string) bool { return strings.HasPrefix(tag, markPrefix) }

// cleanUp removes what an operation has left, whichever of its steps have run. It returns the ID of the VM that it has
// completed, if there is one. OpenStack ignores some unknown filters, so each mark is compared again here.
func (c *client) cleanUp(ctx context.Context, op *api.VMOperation) (complete string, err error) {
	switch op.Action {
	case ActionCreate:
		complete, err = c.sweepServers(ctx, op)
		if err == nil {
			err = cmp.Or(c.sweepImages(ctx), c.sweepGroups(ctx))
		}
	case ActionDelete, ActionAddDisk, ActionRemoveDisk, ActionAddNIC, ActionRemoveNIC:
		var s *server
		s, err = c.server(ctx, op.VM)
		if s.Task == "deleting" {
			err = c.deleteServer(ctx, s)
		} else if err == nil {
			_, err = c.awaitIdle(ctx, op.VM)
		}
		err = ignore(http.StatusNotFound, err)
	case ActionRestoreVolume:
		return "", c.sweepVolumes(ctx)
	case ActionRestoreImage:
		return "", c.sweepImages(ctx)
	case ActionResize, ActionMigrate:
		return "", ignore(http.StatusNotFound, c.confirm(ctx, op.VM))
	case ActionRevert:
		return "", ignore(http.StatusNotFound, c.endRevert(ctx, op.VM))
	default:
		return "", nil
	}
	if err != nil {
		return complete, err
	}
	return complete, cmp.Or(c.sweepPorts(ctx), c.sweepFloatingIPs(ctx), c.sweepVolumes(ctx))
}

func (c *client) sweepServers(ctx context.Context, op *api.VMOperation) (complete string, err error) {
	servers, err := c.servers(ctx, "tags="+url.QueryEscape(c.mark()))
	for _, s := range servers {
		switch {
		case !s.has(op):
		case s.Description == incomplete:
			err = cmp.Or(err, c.deleteServer(ctx, s))
		default:
			complete = s.ID
		}
	}
	return complete, err
}

func (c *client) sweepImages(ctx context.Context) error {
	images, err := c.images(ctx, "os_hidden=true&tag="+url.QueryEscape(c.mark()))
	for _, i := range images {
		if slices.Contains(i.Tags, c.mark()) {
			// Ceph refuses while a disk is a clone of it, as on a site that got Ceph during the creation.
			err = cmp.Or(err, ignore(http.StatusConflict, c.remove(ctx, glance, "images/"+i.ID)))
		}
	}
	return err
}

// sweepGroups removes the security groups that a restore has not completed.
func (c *client) sweepGroups(ctx context.Context) error {
	type group struct {
		ID, Description string
		Project         string `json:"project_id"`
	}
	var page struct {
		Groups []group `json:"security_groups"`
	}
	err := c.get(ctx, neutron, "security-groups?description="+url.QueryEscape(c.mark()), &page)
	for _, g := range openstack.OwnedBy(c.site.Project(), page.Groups, func(g group) string { return g.Project }) {
		if g.Description == c.mark() {
			err = cmp.Or(err, c.remove(ctx, neutron, "security-groups/"+g.ID))
		}
	}
	return err
}

// isDeleted reports whether nova has no server with an ID. Its ports and volumes may still name it: nova only logs a
// failure to release them, and does not try if it deletes a VM that has no host yet.
func (c *client) isDeleted(ctx context.Context, id string) (bool, error) {
	_, err := c.server(ctx, id)
	return hasStatus(err, http.StatusNotFound), ignore(http.StatusNotFound, err)
}

// sweepPorts removes the marked ports that no VM has.
func (c *client) sweepPorts(ctx context.Context) error {
	ports, err := c.ownPorts(ctx, "description="+url.QueryEscape(c.mark()))
	if err != nil {
		return err
	}
	for _, p := range ports {
		if p.Description != c.mark() {
			continue
		}
		unused := p.Device == ""
		if !unused && strings.HasPrefix(p.Owner, "compute:") {
			unused, err = c.isDeleted(ctx, p.Device)
		}
		if unused {
			err = c.removePort(ctx, p.ID)
		}
		if err != nil {
			return fmt.Errorf("cannot remove port %s: %w", p.ID, err)
		}
	}
	return nil
}

// sweepFloatingIPs removes the marked floating IPs that have no port. Nova deletes a port with its VM if it has not yet
// recorded that the port existed before.
func (c *client) sweepFloatingIPs(ctx context.Context) error {
	addresses, err := c.floatingIPs(ctx, "description="+url.QueryEscape(c.mark()))
	for _, f := range addresses {
		if f.Description == c.mark() && f.Port == "" {
			err = cmp.Or(err, c.remove(ctx, neutron, "floatingips/"+f.ID))
		}
	}
	return err
}

// removePort deletes a port with the floating IPs that Roost has allocated for it.
func (c *client) removePort(ctx context.Context, id string) error {
	addresses, err := c.floatingIPs(ctx, "port_id="+id)
	for _, f := range addresses {
		if f.Port == id && strings.HasPrefix(f.Description, markPrefix) {
			err = cmp.Or(err, c.remove(ctx, neutron, "floatingips/"+f.ID))
		}
	}
	if err != nil {
		return err
	}
	return c.remove(ctx, neutron, "ports/"+id)
}

// sweepVolumes removes the marked volumes that no VM has. It first waits for those that cinder is working on, because a
// forced deletion during a copy could leave the data in Ceph.
func (c *client) sweepVolumes(ctx context.Context) error {
	if !c.volumes {
		return nil
	}
	filter := url.QueryEscape(fmt.Sprintf("{%q: %q}", markKey, c.operation))
	polls := map[string]int{} // by volume
	return c.await(ctx, func() (done bool, err error) {
		var page struct{ Volumes []volume }
		done = true
		err = c.get(ctx, cinder, "volumes/detail?metadata="+filter, &page)
		for _, v := range page.Volumes {
			if v.Metadata[markKey] != c.operation {
				continue
			}
			polls[v.ID]++
			stalled := polls[v.ID]%stalledPolls == 0 && (v.Status == "creating" || v.Status == "deleting")
			switch released, err := c.releaseVolume(ctx, v.ID); {
			case err != nil:
				return false, err
			case released: // the next round has its new status
			case len(v.Attachments) > 0 && v.Status != "detaching":
				continue
			case v.Status == "error_deleting":
				return false, fmt.Errorf("cinder cannot delete volume %s", v.ID)
			case v.Status == "available" || v.Status == "error" || stalled:
				if err := c.remove(ctx, cinder, fmt.Sprintf("volumes/%s?force=%t", v.ID, stalled)); err != nil {
					return false, fmt.Errorf("cannot remove volume %s: %w", v.ID, err)
				}
			}
			done = false
		}
		return done, err
	})
}

// releaseVolume removes the attachments of a volume to deleted VMs, also those that nova has only reserved. It reports
// whether there were any.
func (c *client) releaseVolume(ctx context.Context, id string) (released bool, err error) {
	var page struct {
		Attachments []struct {
			ID, Instance string
			Volume       string `json:"volume_id"`
		}
	}
	if err := c.get(ctx, cinder, "attachments?volume_id="+id, &page); err != nil {
		return false, err
	}
	for _, a := range page.Attachments {
		if a.Volume != id || a.Instance == "" {
			continue
		}
		deleted, err := c.isDeleted(ctx, a.Instance)
		if deleted {
			released = true
			err = c.remove(ctx, cinder, "attachments/"+a.ID)
		}
		if err != nil {
			return false, fmt.Errorf("cannot detach volume %s: %w", id, err)
		}
	}
	return released, nil
}
