package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/gophercloud/gophercloud/v2"

	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// Nova rolls a live migration back only while both hosts and the control plane run. Otherwise the VM stays on its
// source with a port binding on the target, which fails each later move there. If that binding is already the active
// one, the VM has no network. Placement also counts the VM's memory on both hosts. The source repairs all that.

// liveMigration is nova's record of one.
type liveMigration struct {
	ID     string `json:"uuid"`
	Server string `json:"instance_uuid"`
	Status string
}

// rollBackMigrations rolls back, once each, the incomplete migrations whose VMs run on this host.
func (a *Agent) rollBackMigrations(ctx context.Context, config *spec.Config) error {
	running, err := a.guests()
	if err != nil || len(running) == 0 || a.CurrentPlacement().Cloud == nil {
		return err
	}
	r, c, err := a.logIn(ctx, config)
	var page struct{ Migrations []liveMigration }
	if err != nil || r.restoring() ||
		c.Do(ctx, http.MethodGet, "os-migrations?migration_type=live-migration&source_compute="+a.Node,
			nil, &page) != nil {
		return errUnsettled // the control plane has its own alarms
	}
	for _, m := range page.Migrations {
		here := slices.ContainsFunc(running, func(g guest) bool { return g.id == m.Server && g.job == "" })
		if !here || m.Status == "completed" || slices.Contains(a.vms.rolledBack, m.ID) {
			continue
		}
		switch failure := rollBack(ctx, c, m, a.Node); {
		case failure == nil:
			a.vms.rolledBack = append(a.vms.rolledBack, m.ID)
		case err == nil || err == errUnsettled:
			err = failure
		}
	}
	return err
}

// rollBack removes what a migration has left. It returns errUnsettled unless the VM is idle on the source.
func rollBack(ctx context.Context, c *nova.Client, m liveMigration, source string) error {
	idle := func() (nova.Server, error) {
		s, err := c.Server(ctx, m.Server)
		if err == nil && (s.Host != source || s.Task != "") {
			err = errUnsettled
		}
		return s, err
	}
	s, err := idle()
	if err != nil {
		return err
	}
	bindings, bindingsErr := c.InactiveBindings(ctx, s)
	held, heldErr := readAllocations(ctx, c, m.ID)
	own, ownErr := readAllocations(ctx, c, s.ID)
	if err := errors.Join(bindingsErr, heldErr, ownErr); err != nil {
		return err
	}
	if _, err := idle(); err != nil { // these may belong to a migration that has just begun
		return err
	}
	if slices.ContainsFunc(bindings, func(b nova.Binding) bool { return b.Host == source }) {
		return cmp.Or(activateBindings(ctx, c, bindings, source), errUnsettled) // the next round deletes the others
	}
	return errors.Join(c.DeleteBindings(ctx, bindings), returnAllocations(ctx, c, m, held, own),
		c.RemoveUnusedAttachments(ctx, s))
}

func activateBindings(ctx context.Context, c *nova.Client, list []nova.Binding, host string) error {
	network := c.Service("network")
	for _, b := range list {
		if b.Host != host {
			continue
		}
		if _, err := network.Put(ctx, network.ServiceURL("ports", b.Port, "bindings", host, "activate"), nil, nil,
			&gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}}); err != nil {
			return fmt.Errorf("cannot activate a binding of port %s: %w", b.Port, err)
		}
	}
	return nil
}

// allocations are the resources of a VM or a migration in placement.
type allocations struct {
	Providers  map[string]any `json:"allocations"`
	Project    string         `json:"project_id"`
	User       string         `json:"user_id"`
	Generation *int           `json:"consumer_generation"` // nil if it has none
}

func placementAPI(c *nova.Client) *gophercloud.ServiceClient {
	client := c.Service("placement")
	client.Microversion = "1.28" // the first with generations of consumers
	return client
}

func readAllocations(ctx context.Context, c *nova.Client, consumer string) (a allocations, err error) {
	client := placementAPI(c)
	if _, err := client.Get(ctx, client.ServiceURL("allocations", consumer), &a, nil); err != nil {
		return a, fmt.Errorf("cannot read the allocations of %s: %w", consumer, err)
	}
	return a, nil
}

// returnAllocations gives a VM the resources that its migration holds on the source, in place of those on the target.
// A VM that has got others on the source since keeps those.
func returnAllocations(ctx context.Context, c *nova.Client, m liveMigration, held, own allocations) error {
	if len(held.Providers) == 0 {
		return nil
	}
	next := held
	for provider := range held.Providers {
		if own.Providers[provider] != nil {
			next = own
		}
	}
	next.Generation = own.Generation
	held.Providers = map[string]any{}
	client := placementAPI(c)
	if _, err := client.Post(ctx, client.ServiceURL("allocations"), nova.Object{m.ID: held, m.Server: next}, nil,
		&gophercloud.RequestOpts{OkCodes: []int{http.StatusNoContent}}); err != nil {
		return fmt.Errorf("cannot return the allocations of migration %s: %w", m.ID, err)
	}
	return nil
}
