package nova

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/gophercloud/gophercloud/v2"
)

// A live migration gives a VM a second binding of each port and a second attachment of each volume. Nova removes
// neither if the source is lost, and then cannot evacuate the VM.

// RemoveInactiveBindings deletes the bindings that a migration has prepared on its target.
func (c *Client) RemoveInactiveBindings(ctx context.Context, s Server) error {
	list, err := c.InactiveBindings(ctx, s)
	if err != nil {
		return err
	}
	return c.DeleteBindings(ctx, list)
}

// Binding connects a port to a host.
type Binding struct{ Port, Host string }

// InactiveBindings returns the bindings of a VM's ports that are not in use.
func (c *Client) InactiveBindings(ctx context.Context, s Server) (inactive []Binding, err error) {
	network := c.Service("network")
	var list struct{ Ports []struct{ ID string } }
	if _, err := network.Get(ctx, network.ServiceURL("ports")+"?device_id="+s.ID, &list, nil); err != nil {
		return nil, fmt.Errorf("cannot list the ports of VM %s: %w", s.Name, err)
	}
	for _, port := range list.Ports {
		var have struct {
			Bindings []struct{ Host, Status string }
		}
		if _, err := network.Get(ctx, network.ServiceURL("ports", port.ID, "bindings"), &have, nil); err != nil {
			return nil, fmt.Errorf("cannot list the bindings of port %s: %w", port.ID, err)
		}
		for _, b := range have.Bindings {
			if b.Status == "INACTIVE" {
				inactive = append(inactive, Binding{port.ID, b.Host})
			}
		}
	}
	return inactive, nil
}

// DeleteBindings deletes bindings. Neutron allows that only to services.
func (c *Client) DeleteBindings(ctx context.Context, list []Binding) error {
	network := c.Service("network")
	for _, b := range list {
		if _, err := network.Delete(ctx, network.ServiceURL("ports", b.Port, "bindings", b.Host), nil); err != nil {
			return fmt.Errorf("cannot delete a binding of port %s: %w", b.Port, err)
		}
	}
	return nil
}

// RemoveUnusedAttachments deletes the attachments of a VM's volumes that nova no longer refers to.
func (c *Client) RemoveUnusedAttachments(ctx context.Context, s Server) error {
	if len(s.Volumes) == 0 {
		return nil
	}
	type reference struct {
		ID string `json:"attachment_id"`
	}
	var used struct{ VolumeAttachments []reference }
	var all struct {
		Attachments []struct{ ID, Instance string }
	}
	compute := c.Service("compute")
	storage := c.Service("volumev3")
	compute.Microversion = "2.89"
	storage.Microversion = "3.27"
	storage.Type = "volume"
	_, err := compute.Get(ctx, compute.ServiceURL("servers", s.ID, "os-volume_attachments"), &used, nil)
	if err == nil {
		_, err = storage.Get(ctx, storage.ServiceURL("attachments")+"?all_tenants=1&instance_id="+s.ID, &all, nil)
	}
	for _, a := range all.Attachments {
		if err == nil && a.Instance == s.ID && !slices.Contains(used.VolumeAttachments, reference{a.ID}) {
			_, err = storage.Delete(ctx, storage.ServiceURL("attachments", a.ID),
				&gophercloud.RequestOpts{OkCodes: []int{http.StatusOK}})
		}
	}
	if err != nil {
		return fmt.Errorf("cannot delete unused attachments of VM %s: %w", s.Name, err)
	}
	return nil
}
