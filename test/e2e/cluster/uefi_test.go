package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

const (
	blankVM = " --image blank --network inner --cpus 1 --memory 256M --disk 1G --ssh-key "
	novaRBD = "cd /run/roost/openstack; rbd --conf hypervisor-ceph.conf --id cinder --keyring hypervisor.keyring "
)

// uefiGuest is a VM with UEFI and a TPM.
type uefiGuest struct {
	guest
	endorsed string // when its TPM was created, as in the certificate of that
}

// uefiSteps move a VM of roost vm create, which has a config drive, in each possible way. It has no operating system,
// so the test marks its UEFI variables in a block that the firmware does not use.
func (s *site) uefiSteps() {
	s.T.Helper()
	g := &uefiGuest{guest: guest{site: s, name: "uefi"}}
	var before, active string
	s.Step("roost vm creates a VM with UEFI on the active controller", func(ctx context.Context) (err error) {
		if err := os.WriteFile(s.Path("login.pub"), []byte(s.AuthorizedKey()), 0o644); err != nil {
			return err
		}
		if err := s.awaitNova(ctx); err != nil {
			return err
		}
		if err := s.openstack(ctx, nil, "image create blank --disk-format raw --file raw --property os_shutdown_timeout=1"); err != nil {
			return err
		}
		before, err = s.vmResources(ctx)
		if err == nil {
			active, err = s.Active(ctx)
		}
		if err != nil {
			return err
		}
		if err := s.vm(ctx, "create uefi --firmware uefi --tpm"+blankVM+
			s.Path("login.pub")); err != nil {
			return err
		}
		if host, err := g.host(ctx); err != nil || host == active {
			return err
		}
		return s.vm(ctx, "migrate uefi --to "+active)
	})
	s.Step("that host loses its power while it creates another VM", func(ctx context.Context) error {
		if err := g.markVariables(ctx); err != nil {
			return err
		}
		if err := s.AwaitFencing(ctx, active, "armed"); err != nil {
			return err
		}
		return s.interruptCreation(ctx, active)
	})
	s.Step("the first VM is evacuated with its UEFI variables and TPM", func(ctx context.Context) error {
		if err := g.awaitVariables(ctx, active); err != nil {
			return err
		}
		return s.returnHypervisor(ctx, active)
	})
	s.Step("they follow it in a live and a cold migration", func(ctx context.Context) error {
		for _, verbs := range [][]string{{"migrate uefi"}, {"stop uefi", "migrate uefi", "start uefi"}} {
			from, err := g.host(ctx)
			if err != nil {
				return err
			}
			if err := s.vm(ctx, verbs...); err != nil {
				return err
			}
			if err := g.awaitVariables(ctx, from); err != nil {
				return err
			}
		}
		return nil
	})
	s.Step("nothing remains of either VM", func(ctx context.Context) error {
		if err := s.vm(ctx, "delete uefi --yes"); err != nil {
			return err
		}
		after, err := s.vmResources(ctx)
		if err == nil && after != before {
			err = fmt.Errorf("the cloud has\n%s\nwant\n%s", after, before)
		}
		return err
	})
}

// vm runs verbs of roost vm until one fails.
func (s *site) vm(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := s.Roost(ctx, strings.Fields("vm "+line)...); err != nil {
			return err
		}
	}
	return nil
}

// vmResources lists the RBD images and the resources of OpenStack that belong to single VMs.
func (s *site) vmResources(ctx context.Context) (string, error) {
	all, err := s.Exec(ctx, s.machines[first], novaRBD+"ls cinder")
	for _, kind := range []string{"server", "volume", "port", "floating ip"} {
		var list []struct{ ID string }
		if err == nil {
			err = s.openstack(ctx, &list, kind+" list --sort-column ID")
		}
		all += fmt.Sprint("\n", kind, list)
	}
	return all, err
}

// interruptCreation cuts the power of the active controller once nova has a new VM.
func (s *site) interruptCreation(ctx context.Context, active string) error {
	ended := make(chan error, 1)
	create := strings.Fields("vm create gone" + blankVM + s.Path("login.pub"))
	go func() { ended <- s.Refused(ctx, []string{"failed over"}, create...) }()
	err := s.Eventually(ctx, func() error {
		var all api.VMs
		err := s.Query(ctx, &all, "vm", "list")
		if len(ended) > 0 || slices.ContainsFunc(all.Items, func(vm api.VM) bool {
			return vm.Name == "gone" && vm.ID != ""
		}) {
			return nil
		}
		return errors.Join(err, errors.New("nova does not have the VM"))
	})
	s.AllowIdle(10 * time.Minute)
	if err == nil {
		err = s.powerOff(active)
	}
	return errors.Join(err, <-ended)
}

// returnHypervisor powers a host on, and waits until the site has recovered.
func (s *site) returnHypervisor(ctx context.Context, host string) error {
	began := time.Now()
	if err := s.powerOn(ctx, host); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, host, e2e.Ready(began, "openstack-compute")); err != nil {
		return err
	}
	return s.awaitHealthy(ctx)
}

// withVariables runs a script on a host of the VM. $file has its UEFI variables, and $tpm the state of its TPM.
func (g *uefiGuest) withVariables(ctx context.Context, host, script string) (string, error) {
	return g.Exec(ctx, g.machines[host],
		`domain=$(basename $(grep -l '<nova:name>`+g.name+`<' /run/libvirt/qemu/*.xml) .xml)
		id=$(virsh domuuid $domain); tpm=/var/lib/libvirt/swtpm/$id/tpm2/tpm2-00.permall
		file=/var/lib/libvirt/qemu/nvram/${domain}_VARS.fd; test -s $file; `+script)
}

// markVariables returns when Ceph has the mark, and the TPM.
func (g *uefiGuest) markVariables(ctx context.Context) error {
	host, err := g.host(ctx)
	if err == nil {
		g.endorsed, err = g.withVariables(ctx, host, `printf roost-mark | dd of=$file bs=1k seek=256 conv=notrunc
			grep -aoP '\x17\x0d\K\d{12}Z' $tpm | grep -m 1 Z`)
	}
	if err != nil {
		return err
	}
	return g.await(ctx, func() error {
		_, err := g.withVariables(ctx, host, novaRBD+"info cinder/${id}_tpm; "+
			novaRBD+"export --no-progress cinder/${id}_nvram - | gunzip | grep -q roost-mark")
		return err
	})
}

// awaitVariables waits until the VM has left a host, and checks that it has the mark and the same TPM.
func (g *uefiGuest) awaitVariables(ctx context.Context, left string) error {
	var host string
	if err := g.await(ctx, func() (err error) {
		host, err = g.host(ctx)
		if err == nil && host == left {
			err = fmt.Errorf("the VM is still on %s", left)
		}
		return err
	}); err != nil {
		return err
	}
	_, err := g.withVariables(ctx, host, "grep -q roost-mark $file; grep -q "+g.endorsed+" $tpm")
	return err
}
