package daemon

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/manager/fault/probe"
	"roost/appliance/spec"
	"roost/images"
	"roost/updater/install"
)

func newCeph(env *componentEnv) (component.Component, func(context.Context) error, error) {
	keys, err := env.keys("ceph")
	if err != nil {
		return nil, nil, err
	}
	a := env.assignment
	h := ceph.New(ceph.Config{
		Root: env.root, Machine: env.machine, Keys: keys, Join: env.join("ceph"), Node: a.Name,
		ID: a.Host, Placement: env.services.Placement, EpochOf: env.services.EpochOf, Complete: env.services.Complete,
		Controller: a.Personality.RunsControlPlane(),
		InImage:    slices.ContainsFunc(env.image, func(c images.Component) bool { return c.Name == "ceph" }),
		FreeSpace:  env.machine.FreeSpace, Log: env.log,
		OpenDisk: env.openDisk, DiskName: env.diskNames(), Now: time.Now, EncryptsAll: env.encryptsOSDs,
		Signatures: func(path string) ([]string, error) {
			ctx, cancel := context.WithTimeout(context.Background(), diskTimeout)
			defer cancel()
			return install.Inspect(ctx, filepath.Join("/", env.root, path))
		},
	})
	declared := images.Declare(env.image)
	if s := declared.Of(images.Ceph); s != nil {
		h.Series = s.Name
	}
	h.OnlyMonitor = declared.Has(images.FeatureWitness)
	env.osds = h.OSDs
	h.Observe(context.Background()) // for the first heartbeat
	return h, func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return h.WatchMonitor(ctx) })
		group.Go(func() error { return h.Run(ctx) })
		return group.Wait()
	}, nil
}

// diskNames returns a function that maps a disk's path to its name in alarms. The name of a disk that the daemon has
// seen is kept when the disk disappears, so that the alarms for the disk and for its OSD can be correlated.
func (env *componentEnv) diskNames() func(path string) string {
	disks := &probe.Probes{Hardware: env.inventory}
	var mu sync.Mutex // guards known
	known := map[string]string{}
	return func(path string) string {
		mu.Lock()
		defer mu.Unlock()
		known[path] = cmp.Or(disks.DiskName(path), known[path])
		return cmp.Or(known[path], filepath.Base(path))
	}
}

// diskTimeout limits the programs that inspect or wipe a disk. A disk that takes longer is broken.
const diskTimeout = time.Minute

// openDisk opens a disk for Ceph. Ceph writes only to a disk that is blank or that it may wipe, so the signatures are
// removed before a write, as in the installer.
func (env *componentEnv) openDisk(path string, write bool) (disk.Device, error) {
	if write {
		ctx, cancel := context.WithTimeout(context.Background(), diskTimeout)
		defer cancel()
		if err := install.Strip(ctx, filepath.Join("/", env.root, path)); err != nil {
			return nil, err
		}
	}
	return env.machine.OpenDisk(path, write)
}

// storage returns the amount of this host's memory that Ceph needs.
func (env *componentEnv) storage(c *spec.Config, memory int64) int64 {
	a := env.assignment
	return ceph.Memory(c, env.services.Placement(), a.Name, a.Personality.RunsControlPlane(), memory)
}
