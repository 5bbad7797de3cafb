package daemon

import (
	"cmp"
	"context"
	"path/filepath"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/fault/probe"
	"roost/appliance/spec"
	"roost/updater/install"
)

func makeCeph(p *place) (component.Component, func(context.Context) error, error) {
	keys, err := p.keys("ceph")
	if err != nil {
		return nil, nil, err
	}
	a := p.assignment
	return &ceph.Host{
		Root: p.root, Machine: p.machine, Keys: keys, Join: p.join("ceph"), Node: a.Name, Control: a.HoldsComponents(),
		Controllers: a.Controllers, OpenDisk: p.openDisk, DiskName: p.diskNames(), Now: time.Now,
		Signatures: func(path string) ([]string, error) {
			ctx, cancel := context.WithTimeout(context.Background(), diskLimit)
			defer cancel()
			return install.Inspect(ctx, filepath.Join("/", p.root, path))
		},
	}, nil, nil
}

// diskNames returns a function from the path of a disk to what alarms call it. Of a disk that was there since the
// daemon started, it stays the same when the disk is missing, so that the one alarm explains the other.
func (p *place) diskNames() func(path string) string {
	disks := &probe.Probes{Hardware: p.inventory}
	var mu sync.Mutex // guards known
	known := map[string]string{}
	return func(path string) string {
		mu.Lock()
		defer mu.Unlock()
		known[path] = cmp.Or(disks.DiskName(path), known[path])
		return cmp.Or(known[path], filepath.Base(path))
	}
}

// diskLimit is for the programs that look at a disk, or strip it. A disk that takes longer is broken.
const diskLimit = time.Minute

// openDisk opens a disk for Ceph, which writes only to one that is blank, or that it may wipe. Such a disk is stripped
// first, as the installer does it.
func (p *place) openDisk(path string, write bool) (ceph.Device, error) {
	if write {
		ctx, cancel := context.WithTimeout(context.Background(), diskLimit)
		defer cancel()
		if err := install.Strip(ctx, filepath.Join("/", p.root, path)); err != nil {
			return nil, err
		}
	}
	return p.machine.OpenDisk(path, write)
}

// storage returns how much of this host's memory Ceph needs.
func (p *place) storage(c *spec.Config, memory int64) int64 {
	return ceph.Memory(c, p.assignment.Name, p.assignment.HoldsComponents(), memory)
}
