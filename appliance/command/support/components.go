package support

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
)

const (
	inspectionTimeout = 2 * time.Minute // the site takes up to 45 seconds, and a slow link the rest
	parallelVMs       = 4               // each takes several requests to OpenStack
	maxVMs            = 200             // VMs with details
	vmsTimeout        = 2 * time.Minute // timeout for the details of all VMs
)

// addComponents adds the workloads, and the state of each component that any host runs. It asks them all at a time, so
// that their timeouts do not add up.
func (a *archive) addComponents(ctx context.Context, hosts []api.Host) {
	runs := func(family string) bool {
		return slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Runs(family) })
	}
	var parts []*part
	var collecting sync.WaitGroup
	start := func(wanted bool, collect func(*part)) {
		if wanted {
			p := &part{Collector: a.Collector}
			parts = append(parts, p)
			collecting.Go(func() { collect(p) })
		}
	}
	start(runs(api.Kubernetes) || runs(api.OpenStack), func(p *part) { p.workloads(ctx) })
	start(runs(api.Ceph), func(p *part) { p.inspection(ctx, api.Ceph) })
	start(runs(api.Kubernetes), func(p *part) { p.inspection(ctx, api.Kubernetes) })
	start(runs(api.OpenStack), func(p *part) { p.vms(ctx) })
	collecting.Wait()
	for _, p := range parts {
		a.add(p)
	}
}

// workloads adds the pods, and the VMs of all projects.
func (p *part) workloads(ctx context.Context) {
	const name = "workloads.json"
	p.json(ctx, name, func(ctx context.Context) (any, error) {
		list, err := p.Site.Workloads(ctx, "", "")
		for _, source := range list.Sources {
			if warning := source.Warning(p.Now()); warning != "" {
				p.addMissing(name, errors.New(warning))
			}
		}
		return list, err
	})
}

// fileName matches the names that a site may choose for files in the archive.
var fileName = regexp.MustCompile(`^[a-z][a-z-]{0,40}\.(txt|json)$`)

// inspection adds a directory with the state of a component.
func (p *part) inspection(ctx context.Context, component string) {
	limited, cancel := context.WithTimeout(ctx, inspectionTimeout)
	defer cancel()
	found, err := p.Site.Inspect(limited, component)
	if err != nil {
		p.addMissing(component+"/", err)
		return
	}
	for _, f := range found.Files {
		if !fileName.MatchString(f.Name) {
			p.addMissing(component+"/", fmt.Errorf("the site has sent a file with the invalid name %.80q", f.Name))
			continue
		}
		name := component + "/" + f.Name
		if f.Error != "" {
			p.addMissing(name, errors.New(f.Error))
		}
		if f.JSON != nil {
			p.json(ctx, name, func(context.Context) (any, error) { return f.JSON, nil })
		} else if f.Text != "" {
			p.files = append(p.files, file{name, []byte(Scrub(f.Text))})
		}
	}
}

// vms adds the VMs of the default project, and their operations. The API has neither user data nor metadata of a VM.
func (p *part) vms(ctx context.Context) {
	const name = "openstack/vms.json"
	p.json(ctx, "openstack/vm-operations.json", func(ctx context.Context) (any, error) {
		return p.Site.VMOperations(ctx, "")
	})
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	all, err := p.Site.VMs(limited)
	if err != nil {
		p.addMissing(name, err)
		return
	}
	if err := p.addDetails(ctx, all.Items); err != nil {
		p.addMissing(name, fmt.Errorf("some VMs have no disks, snapshots and traffic: %w", err))
	}
	p.json(ctx, name, func(context.Context) (any, error) { return all.Items, nil })
}

// addDetails replaces the entries of a list with the entire VMs, as far as it can.
func (p *part) addDetails(ctx context.Context, vms []api.VM) error {
	ctx, cancel := context.WithTimeout(ctx, vmsTimeout)
	defer cancel()
	var group errgroup.Group
	group.SetLimit(parallelVMs)
	for i, listed := range vms[:min(len(vms), maxVMs)] {
		if listed.ID == "" { // it is about to be created
			continue
		}
		group.Go(func() error {
			vm, err := p.Site.VM(ctx, listed.ID)
			if err == nil {
				vms[i] = *vm
			}
			return err
		})
	}
	err := group.Wait()
	if err == nil && len(vms) > maxVMs {
		return fmt.Errorf("the site has more than %d", maxVMs)
	}
	return err
}
