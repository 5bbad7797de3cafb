package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// moveUEFIVariables marks the variables of a running UEFI VM, migrates that cold, and deletes it. An evacuation
// restores the same copy. The VM has no operating system, so the mark is in a block that the firmware does not use.
func (s *site) moveUEFIVariables(ctx context.Context) error {
	g := &guest{site: s, name: "uefi"}
	onHost := func(script string) (string, error) {
		host, err := g.host(ctx)
		if err != nil {
			return "", err
		}
		return host, s.Script(ctx, s.machines[host],
			`domain=$(basename $(grep -l '<nova:name>uefi<' /run/libvirt/qemu/*.xml) .xml)
			file=/var/lib/libvirt/qemu/nvram/${domain}_VARS.fd; test -s $file; `+script)
	}
	if err := errors.Join(s.awaitNova(ctx), s.awaitHealthy(ctx),
		s.openstack(ctx, nil, "image create uefi --disk-format raw --file raw --property hw_firmware_type=uefi "+
			"--property hw_machine_type=q35 --property os_shutdown_timeout=1"),
		s.openstack(ctx, nil, "--os-compute-api-version 2.74 server create uefi --flavor guest --image uefi "+
			"--nic none --wait")); err != nil {
		return err
	}
	from, err := onHost("printf roost-mark | dd of=$file bs=1k seek=256 conv=notrunc")
	if err != nil {
		return err
	}
	if err := errors.Join(s.openstack(ctx, nil, "server migrate --wait uefi"),
		s.openstack(ctx, nil, "server resize confirm uefi")); err != nil {
		return err
	}
	if err := s.await(ctx, func() error { _, err := g.host(ctx); return err }); err != nil {
		return err
	}
	to, err := onHost("grep -q roost-mark $file")
	if err == nil && to == from {
		err = fmt.Errorf("the VM has stayed on %s", from)
	}
	if err := errors.Join(err, s.openstack(ctx, nil, "server delete --wait uefi")); err != nil {
		return err
	}
	images, err := s.Exec(ctx, s.machines[to], "cd /run/roost/openstack; "+
		"rbd --conf hypervisor-ceph.conf --id cinder --keyring hypervisor.keyring ls cinder")
	if strings.Contains(images, "_nvram") {
		err = fmt.Errorf("the copy of a deleted VM's variables remains: %s", images)
	}
	return err
}
