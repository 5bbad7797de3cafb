package device

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"syscall"

	"roost/appliance/api"
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
)

// Binder applies the list of devices to the running kernel.
type Binder struct {
	Root   string // root directory; / outside of tests
	Kernel Kernel
	Run    func(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	// Hardware reads the current hardware, with the state of the links.
	Hardware func() (*api.Inventory, error)
	// Inspect describes the partitions and file systems of a disk.
	Inspect func(ctx context.Context, path string) ([]string, error)
}

// pass is one run of the binder.
type pass struct {
	Binder
	request
	*status
	history history
}

// Apply applies the list that the [Agent] has stored. The errors of devices are left for the agent to report, because a
// failed unit would fail the host.
func (b Binder) Apply(ctx context.Context) (err error) {
	p := &pass{Binder: b, request: request{Config: &spec.Config{}}}
	if err := readFile(b.Root, requestFile, &p.request); err != nil {
		return err
	}
	p.status, err = readStatus(b.Root)
	if err != nil {
		return err
	}
	list := p.Config.Devices
	p.history = readHistory(b.Root, list)
	p.Problems = nil
	maps.DeleteFunc(p.Failed, func(_ string, f problem) bool { return !slices.Contains(list, f.Entry) })
	b.awaitUdev(ctx) // drivers are loaded, and NICs have their names
	for _, address := range slices.Sorted(maps.Keys(p.Held)) {
		p.releaseObsolete(p.Held[address])
	}
	var functions []Function
	for _, d := range list {
		functions = append(functions, p.provide(ctx, d)...)
	}
	p.Devices = list
	p.Functions = functions
	return writeFile(b.Root, statusFile, p.status)
}

func (p *pass) report(d spec.Device, kind string, cause error) {
	p.Problems = append(p.Problems, problem{d, kind, strings.ReplaceAll(cause.Error(), "\n", "; ")})
}

// releaseObsolete gives a card back to the kernel if its entry was removed or has changed.
func (p *pass) releaseObsolete(held spec.Device) {
	machine := inventory.Read(p.Root)
	want := p.Config.Devices.At(held.PCI)
	switch {
	case machine.CheckCard(held) != nil:
		delete(p.Held, held.PCI)
	case want != nil && held.SameBinding(*want):
		p.Held[held.PCI] = withID(*want, held.ID)
	case want != nil && !p.Drained:
		p.report(*want, pending, errors.New("its change waits until the host is locked"))
	case held.For == spec.ForPods && p.Config.Kubernetes != nil && !p.Drained:
		// A container keeps its device node, whose number vfio would reuse for the next device.
		p.report(held, pending, errors.New("its removal waits until the host is locked"))
	case p.isOpen(machine.Functions(held)):
		p.report(held, pending, errors.New("its change waits until no workload uses it"))
	default:
		if err := p.unbind(held); err != nil {
			p.report(held, failed, err)
			return
		}
		delete(p.Held, held.PCI)
	}
}

func withID(d spec.Device, id string) spec.Device {
	d.ID = id
	return d
}

// isOpen reports whether a program uses one of the functions through vfio. An unbind would block until it exits.
func (p *pass) isOpen(functions []api.Device) bool {
	return slices.ContainsFunc(functions, func(f api.Device) bool {
		group, err := p.Kernel.Claim(p.path(vfioDir + f.Group))
		if err == nil {
			group.Close()
		}
		return errors.Is(err, syscall.EBUSY)
	})
}

// provide returns the functions of an entry, after binding them if necessary.
func (p *pass) provide(ctx context.Context, d spec.Device) []Function {
	machine := inventory.Read(p.Root)
	if err := machine.CheckCard(d); err != nil {
		p.report(d, missing, err)
		return nil
	}
	if held, isHeld := p.Held[d.PCI]; isHeld {
		functions, err := p.functions(machine, d, held.Count())
		switch {
		case !held.SameOwner(d) || (held.Functions == 0) != (d.Functions == 0):
			return nil // its change is pending
		case err == nil || !held.SameBinding(d):
			return functions
		}
	}
	if f, found := p.Failed[d.PCI]; found {
		p.Problems = append(p.Problems, f)
		return nil
	}
	if p.Early && p.mustWait(machine, d) {
		return nil
	}
	functions, err := p.take(ctx, d)
	if err != nil {
		p.report(d, failed, err)
	}
	return functions
}

// changesCard reports whether an entry needs more than the driver that the kernel binds by itself.
func changesCard(d spec.Device) bool { return d.VFIO() || d.Functions > 0 }

// mustWait reports whether the checks of a card depend on disks or addresses that may not have appeared yet.
func (p *pass) mustWait(machine *api.Inventory, d spec.Device) bool {
	absent := func(osd spec.CephDisk) bool {
		return !osd.Gone && !slices.ContainsFunc(machine.Disks, func(d api.Disk) bool { return d.HasName(osd.Path) })
	}
	isStorage := strings.HasPrefix(machine.Function(d.PCI).Class, "01")
	return changesCard(d) && (!p.history[d.PCI].Given ||
		isStorage && p.Config.Ceph != nil && slices.ContainsFunc(p.Config.Ceph.On(p.Config.Hostname), absent))
}

// take checks that the host does not use a card, and binds it. It undoes a bind that fails.
func (p *pass) take(ctx context.Context, d spec.Device) (functions []Function, err error) {
	machine, err := p.Hardware()
	if err != nil {
		return nil, err
	}
	claims, err := p.check(ctx, machine, d)
	for _, disk := range claims {
		defer disk.Close()
	}
	if err != nil {
		return nil, err
	}
	p.Held[d.PCI] = withID(d, machine.Function(d.PCI).ID())
	if !changesCard(d) {
		functions, err = p.functions(machine, d, 1)
		if err != nil {
			delete(p.Held, d.PCI)
		}
		return functions, err
	}
	if err := writeFile(p.Root, statusFile, p.status); err != nil {
		return nil, err
	}
	err = p.history.attempt(p.Root, d, func() error {
		functions, err = p.bind(ctx, d)
		if err == nil || p.isOpen(inventory.Read(p.Root).Functions(d)) {
			return err
		}
		delete(p.Held, d.PCI)
		return errors.Join(err, p.unbind(d))
	})
	if err != nil {
		p.Failed[d.PCI] = problem{d, failed, strings.ReplaceAll(err.Error(), "\n", "; ")}
	}
	return functions, err
}

// check returns an error if a card must not be bound. It claims the card's disks, so that none is mounted or becomes an
// OSD until the caller closes them.
func (p *pass) check(ctx context.Context, machine *api.Inventory, d spec.Device) (claims []io.Closer, err error) {
	var diskErr error
	for n := range machine.Disks {
		disk := &machine.Disks[n]
		if !slices.Contains(disk.Controllers, d.PCI) {
			continue
		}
		var content []string
		claim, err := p.Kernel.Claim(p.path(disk.Path))
		if err == nil {
			claims = append(claims, claim)
		}
		if err == nil && !p.history[d.PCI].Given {
			content, err = p.Inspect(ctx, p.path(disk.Path))
		}
		disk.Content = strings.Join(content, ", ")
		if err != nil {
			diskErr = fmt.Errorf("its disk %s is in use or unreadable: %w", disk.Path, err)
		}
	}
	if err := machine.CheckDevice(p.Config, d, p.Disk); err != nil {
		return claims, err
	}
	switch _, isHeld := p.Held[d.PCI]; {
	case !isHeld && machine.Function(d.PCI).Functions > 0:
		return claims, errors.New("it already has virtual functions; remove the module option that creates them")
	case p.history.attempts(d) >= maxAttempts:
		return claims, errors.New("binding it has stopped the host twice; change or remove the entry")
	}
	return claims, diskErr
}
