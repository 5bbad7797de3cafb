package openstack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// printed returns the standard output of a command.
func (s *site) printed(ctx context.Context, line string) (string, error) {
	var out, errs strings.Builder
	cmd := s.Command(ctx, words(line)...)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := s.Run(cmd); err != nil {
		return "", fmt.Errorf("roost %s: %w: %s", line, err, &errs)
	}
	return out.String(), nil
}

// awaitNIC waits until the first NIC of a VM has an active port, and counters that satisfy a condition.
func (s *site) awaitNIC(ctx context.Context, name string, holds func(*api.VMTraffic) bool) (nic api.VMNIC, err error) {
	err = s.Poll(ctx, 3*time.Second, func() error {
		var vm api.VM
		if err := s.Query(ctx, &vm, "vm", "show", name); err != nil || len(vm.NICs) == 0 {
			return errors.Join(err, errors.New("the VM has no NIC"))
		}
		nic = vm.NICs[0]
		if nic.Port != api.PortUp || nic.Traffic == nil || !holds(nic.Traffic) {
			return fmt.Errorf("the port is %s, and the traffic is %+v", nic.Port, nic.Traffic)
		}
		return nil
	})
	return nic, err
}

// diagnoseSilentVM examines the VM "web", whose boot sector has no driver for its NIC.
func (s *site) diagnoseSilentVM(ctx context.Context) error {
	nic, err := s.awaitNIC(ctx, "web", func(*api.VMTraffic) bool { return true })
	if err != nil {
		return err
	}
	text, err := s.printed(ctx, "vm show web")
	if err != nil {
		return err
	}
	for _, want := range []string{
		"The guest has never sent a packet", "has a driver for this virtio NIC", "roost vm console web",
		"reserved in Neutron's DHCP server", "tap" + nic.ID[:11] + " on the host",
	} {
		if !strings.Contains(text, want) {
			return fmt.Errorf("there is no %q in\n%s", want, text)
		}
	}
	return s.Script(ctx, s.Controller, "test -e /sys/class/net/"+nic.Traffic.Interface)
}

// checkLease examines the VM "debian" after a connection to it.
func (s *site) checkLease(ctx context.Context) error {
	nic, err := s.awaitNIC(ctx, "debian", func(t *api.VMTraffic) bool {
		return t.Sent.Packets > 0 && t.Received.Packets > 0
	})
	if err != nil {
		return err
	}
	if len(nic.Leases) == 0 || nic.Leases[0].Server != api.LeaseOfSite || !nic.Leases[0].Expires.After(time.Now()) ||
		!slices.Contains(nic.Addresses, nic.Leases[0].Address) || nic.Diagnosis != nil {
		return fmt.Errorf("the NIC is %+v, with the diagnosis %+v", nic, nic.Diagnosis)
	}
	list, err := s.printed(ctx, "vm list")
	if err == nil && !strings.Contains(list, nic.Leases[0].Address) {
		err = fmt.Errorf("there is no %s in\n%s", nic.Leases[0].Address, list)
	}
	return err
}

// powerOffVM stops a VM whose guest ignores the power button, and for which nova would wait ten minutes.
func (s *site) powerOffVM(ctx context.Context) error {
	if err := s.Upload(ctx, "deaf", string(append(bootSector(), make([]byte, 1<<20-512)...))); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, words("image create --container-format bare --disk-format raw --file "+
		e2e.ClientDir+"/deaf --property os_shutdown_timeout=600 deaf")...); err != nil {
		return err
	}
	if err := s.verbs(ctx, "create deaf --image deaf"+smallVM); err != nil {
		return err
	}
	if err := s.awaitBoot(ctx, "deaf", 1); err != nil {
		return err
	}
	began := time.Now()
	if err := s.verbs(ctx, "stop deaf --force"); err != nil {
		return err
	}
	took := time.Since(began)
	s.Figure("roost vm stop --force", e2e.Since(began))
	var vm api.VM
	if err := s.Query(ctx, &vm, "vm", "show", "deaf"); err != nil {
		return err
	}
	if took > 2*time.Minute || vm.State != api.VMStopped || vm.NICs[0].Traffic != nil || vm.NICs[0].Diagnosis != nil {
		return fmt.Errorf("after %s, the VM is %+v", took, vm)
	}
	if err := s.verbs(ctx, "start deaf"); err != nil {
		return err
	}
	if err := s.awaitBoot(ctx, "deaf", 2); err != nil { // a restart as after a crash would have been another boot
		return err
	}
	if err := s.verbs(ctx, "delete deaf --yes"); err != nil {
		return err
	}
	return s.openstack(ctx, nil, "image", "delete", "deaf")
}
