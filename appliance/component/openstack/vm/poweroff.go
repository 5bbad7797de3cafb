package vm

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/store"
)

const powerOffTimeout = time.Minute // time for a hypervisor to power a VM off

// Topic returns the site's end of the topic over which hypervisors power VMs off.
func (m *Manager) Topic() poll.Topic { return m.hypervisors.Topic() }

// PowerOff stops a VM without waiting for its guest, also during a shutdown.
//
// Nova gets an ordinary stop, so that it records the VM as stopped on request. The hypervisor then ends QEMU, which
// nova notices within a second (_clean_shutdown in nova/virt/libvirt/driver.py).
func (m *Manager) PowerOff(ctx context.Context, by store.Actor, ref string) (*api.VMOperation, error) {
	return m.change(ctx, by, ActionPowerOff, ref, func(ctx context.Context, j *job, s *server) error {
		installs, err := j.bootsInstaller(ctx, s)
		switch {
		case err != nil:
			return err
		case installs && s.State == "rescued" && s.state() == api.VMStopped:
			return checkNoTask(s)
		case installs && s.State == "rescued":
			err = j.addInstallerPowerOff(s)
		case s.State != "active" && s.State != "error":
			return checkState(s)
		case s.Task != "powering-off":
			err = checkNoTask(s)
		}
		if err != nil {
			return err
		}
		host, err := m.hostOf(ctx, s)
		if err != nil {
			return err
		}
		j.add("powering off", func(ctx context.Context) error { return m.powerOff(ctx, j.client, s, host) })
		return checkPowerOff(s, host)
	})
}

// hostOf returns the record of a VM's hypervisor, or nil.
func (m *Manager) hostOf(ctx context.Context, s *server) (host *api.Host, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.Name == s.Host {
				host = h
			}
		}
		return nil
	})
	return host, err
}

// checkPowerOff returns why a host, which may be nil, cannot power its VM off. Like all errors of this verb, it omits
// the host's name, because operators of single VMs read it.
func checkPowerOff(s *server, host *api.Host) error {
	switch {
	case host == nil:
		return conflict("roost vm show "+s.ref()+" has its state", "it is on no host of the site")
	case host.Availability == api.Offline:
		return conflict("retry when the host has returned", "its host is offline")
	case !host.IsCurrent():
		return conflict("update that host, or stop the VM without --force", "its host runs Roost 0.4")
	}
	return nil
}

func (m *Manager) powerOff(ctx context.Context, c *client, s *server, host *api.Host) error {
	if s.Task != "powering-off" {
		if err := c.post(ctx, nova, s.path("action"), object{"os-stop": nil}, nil); err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, powerOffTimeout)
	defer cancel()
	if _, err := m.hypervisors.Call(limited, host.ID, s.ID); err != nil {
		return fmt.Errorf("its host has not confirmed that: %w; nova continues with an ordinary shutdown", err)
	}
	return c.awaitState(ctx, s.ID, "stopped")
}
