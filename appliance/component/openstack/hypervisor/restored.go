package hypervisor

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2/openstack/blockstorage/v3/volumes"

	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
)

// Restored databases have no record of the VMs that were created, moved or given a volume since. Each hypervisor
// therefore stops nova-compute, and shuts down the VMs that nova has no such record of. It starts again once no other
// host runs a VM that nova has on record for it. No disk is deleted.

const (
	restoredFile = "restored" // the file has the ID of the last restore that this host has followed
	returnedFile = "returned" // the file has the IDs of the VMs that must start here after it
)

// restoring reports whether the databases are being restored, or this host has yet to follow a restore of them or
// of the data in Ceph.
func (r *reconciler) restoring() bool {
	d := r.CurrentPlacement().Databases
	return d.Restore.Pending() || d.Restored != "" && d.Restored != string(r.ReadKey(restoredFile)) ||
		r.agent.awaitsData()
}

// restoreSteps returns the steps that precede nova-compute.
func (r *reconciler) restoreSteps(h *Agent) []component.Step {
	stopped := func(ctx context.Context) error {
		if !r.restoring() {
			return nil
		}
		state, err := r.Machine.UnitState(ctx, unitCompute)
		if err == nil && state != "inactive" && state != "failed" {
			err = errors.New("nova-compute is stopping")
		}
		return err
	}
	return []component.Step{
		{Name: "restore", Check: stopped, Apply: func(ctx context.Context) error {
			return r.Machine.StopUnit(ctx, unitCompute)
		}},
		{Name: "restored VMs", Limit: time.Hour, Check: func(ctx context.Context) error {
			if !r.restoring() {
				return nil
			}
			d := r.CurrentPlacement().Databases
			emptied := r.CurrentPlacement().Emptied
			if d.Restore.Pending() {
				return errors.New("OpenStack's databases are being restored")
			}
			ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
			defer cancel()
			if err := stopped(ctx); err != nil { // it would record a VM that is powered off as stopped
				return err
			}
			if err := h.checkData(ctx); err != nil {
				return err
			}
			r.ForgetResponses()
			c, err := r.Connect(ctx)
			if err != nil {
				return err
			}
			if err := r.followRestore(ctx, c); err != nil {
				return err
			}
			return cmp.Or(r.Keys.Write(restoredFile, []byte(d.Restored)),
				r.Keys.Write(recoveredFile, fmt.Append(nil, emptied)))
		}},
	}
}

func (r *reconciler) followRestore(ctx context.Context, c *nova.Client) error {
	domains, err := r.agent.virsh(ctx, "", "list", "--all", "--uuid")
	if err != nil {
		return err
	}
	var foreign, unknown []string
	for id := range strings.FieldsSeq(domains) {
		s, err := c.Server(ctx, id)
		if err != nil && !isNotFound(err) {
			return fmt.Errorf("cannot read VM %s: %w", id, err)
		}
		if err != nil {
			unknown = append(unknown, id)
		}
		definition, err := r.agent.virsh(ctx, "", "dumpxml", id)
		if err != nil {
			return err
		}
		if s.Host != r.NodeName || !hasVolumes(definition, s) {
			foreign = append(foreign, id)
		}
	}
	if err := r.removeDomains(ctx, foreign, unknown); err != nil {
		return err
	}
	var returned []string
	err = r.claim(ctx, c, func(s nova.Server) error {
		if s.State == "active" {
			returned = append(returned, s.ID)
		}
		if !r.Cloud.HasCeph() {
			if err := r.agent.replaceScratchDisks(ctx, s); err != nil {
				return err
			}
		}
		return r.allDisksAreFree(ctx, c, s)
	})
	return cmp.Or(err, r.Keys.Write(returnedFile, []byte(strings.Join(returned, " "))))
}

// returnedStep returns the step that reboots, once, the VMs that nova-compute could not start after a restore. Only
// with a request's token can it download a kernel that is an image of its own.
func (r *reconciler) returnedStep() component.Step {
	return component.Step{Name: "returned VMs", Serves: component.Always, Check: func(ctx context.Context) error {
		ids := strings.Fields(string(r.ReadKey(returnedFile)))
		if len(ids) == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		c, err := r.Connect(ctx)
		if err != nil {
			return err
		}
		servers, err := c.Servers(ctx, r.NodeName)
		for _, s := range servers {
			switch {
			case !slices.Contains(ids, s.ID) || s.Task != "":
			case s.State == "error":
				err = errors.Join(err, c.Act(ctx, s, "reboot", nova.Object{"type": "HARD"}))
			case s.State == "active" && !r.agent.runs(s.ID):
				return fmt.Errorf("VM %s is starting", s.Name)
			}
		}
		if err != nil {
			return err
		}
		return r.Keys.Write(returnedFile, nil)
	}, Limit: 10 * time.Minute}
}

// runs reports whether a VM may be running on this host.
func (a *Agent) runs(id string) bool {
	list, err := a.guests()
	return err != nil || slices.ContainsFunc(list, func(g guest) bool { return g.id == id })
}

// allDisksAreFree returns nil if no client has a disk of a VM open, apart from volumes that several VMs may share.
func (r *reconciler) allDisksAreFree(ctx context.Context, c *nova.Client, s nova.Server) error {
	images, err := r.CephImages(ctx)
	for _, image := range images {
		id, isVolume := strings.CutPrefix(image, "volume-")
		if !strings.HasPrefix(image, s.ID+"_disk") && !slices.Contains(s.Volumes, struct{ ID string }{id}) {
			continue
		}
		if open, err := r.IsOpen(ctx, image); err != nil || open && !(isVolume && isSharedServer(ctx, c, id)) {
			return cmp.Or(err, deployment.ErrDiskOpen)
		}
	}
	return err
}

func isSharedServer(ctx context.Context, c *nova.Client, volume string) bool {
	v, err := volumes.Get(ctx, c.Service("volumev3"), volume).Extract()
	return err == nil && v.Multiattach
}

// hasVolumes reports whether a domain has exactly the volumes that nova has on record. Their IDs are its serials.
func hasVolumes(definition string, s nova.Server) bool {
	var domain struct {
		Serials []string `xml:"devices>disk>serial"`
	}
	detached := func(v struct{ ID string }) bool { return !slices.Contains(domain.Serials, v.ID) }
	return xml.Unmarshal([]byte(definition), &domain) == nil && len(domain.Serials) == len(s.Volumes) &&
		!slices.ContainsFunc(s.Volumes, detached)
}

// removeDomains shuts VMs down, and frees their names in libvirt. Nova gives the names of the unknown ones to new VMs,
// which must not inherit their UEFI variables.
func (r *reconciler) removeDomains(ctx context.Context, ids, unknown []string) error {
	if err := r.agent.shutDown(ctx, r.Spec.Grace(), func(g guest) bool {
		return slices.Contains(ids, g.id)
	}); err != nil {
		return err
	}
	for _, id := range ids {
		variables := "--keep-nvram"
		if slices.Contains(unknown, id) {
			variables = "--nvram"
		}
		if _, err := r.agent.virsh(ctx, "", "undefine", "--managed-save", variables, id); err != nil {
			return err
		}
	}
	return nil
}
