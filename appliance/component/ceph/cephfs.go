package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
)

// fileSystemDaemon runs the metadata server of this host, and on the coordinator sets up the file system.
type fileSystemDaemon struct {
	plan
	client   *cephClient
	cache    *statusCache
	issued   *issuedKeys
	services *services
}

// The file system and its pools. The names cannot collide with configured pools, whose names have no dot.
const (
	fileSystem   = "cephfs"
	poolMetadata = "cephfs.meta"
	poolFiles    = "cephfs.data"

	// Shared pod volumes are subvolumes in their own subvolume group.
	sharedGroup = "kubernetes"
	sharedPath  = "/volumes/" + sharedGroup
)

// filePools returns the pools of the file system. They start with few placement groups; Ceph adds more as they fill.
func filePools() []poolSpec {
	return []poolSpec{{poolMetadata, fileSystem, 16}, {poolFiles, fileSystem, 16}}
}

// cephFSSteps returns the steps that set up the file system.
func (mds *fileSystemDaemon) cephFSSteps() []component.Step {
	u := mdsUnit(mds.plan)
	steps := []component.Step{mds.services.startAs(u, "metadata server", time.Minute, metadata(mds.node))}
	if !mds.coordinates {
		return steps
	}
	steps = append(steps,
		component.Step{Name: "recover file system", Check: mds.isRecovered, Apply: mds.completeRecovery},
		component.Step{Name: "file system", Check: mds.hasFileSystem, Apply: mds.createFileSystem, Limit: time.Minute})
	if slices.Contains(mds.spec.Pools, poolKubernetes) {
		steps = append(steps,
			component.Step{Name: "shared volumes", Check: mds.hasSubvolumeGroup, Apply: mds.createSubvolumeGroup})
	}
	return steps
}

// withSubvolumeCaps extends RBD capabilities with those to manage and use subvolumes and their snapshots. Each
// subvolume has its own RADOS namespace in the data pool (--namespace-isolated), so the user cannot read other
// files.
func withSubvolumeCaps(list [][2]string) [][2]string {
	own := " with vol_name=" + fileSystem + " group_name=" + sharedGroup
	for _, verb := range []string{"create", "info", "resize", "rm", "snapshot create", "snapshot rm"} {
		list[0][1] += ", allow command 'fs subvolume " + verb + "'" + own
	}
	list[0][1] += ", allow command 'fs subvolume snapshot clone'" + own + " target_group_name=" + sharedGroup +
		", allow command 'fs clone status'" + own
	list[1][1] += ", allow r fsname=" + fileSystem
	list[2][1] += ", allow rw pool=" + poolFiles + " namespace=fsvolumens_*"
	return list
}

// hasSubvolumeGroup checks the data pool's application metadata, which records that shared volumes are set up.
func (mds *fileSystemDaemon) hasSubvolumeGroup(ctx context.Context) error {
	c, err := mds.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	for _, p := range c.Pools {
		if p.Name == poolFiles && p.Applications[fileSystem][sharedGroup] != nil {
			return nil
		}
	}
	return errors.New("the subvolume group for pod volumes does not exist yet")
}

// createSubvolumeGroup creates the group and updates the capabilities of the Kubernetes user, which may predate them.
func (mds *fileSystemDaemon) createSubvolumeGroup(ctx context.Context) error {
	mds.cache.invalidate()
	keys, err := mds.issued.keys()
	if err != nil {
		return err
	}
	text := clientEntry(userKubernetes, keys, nil)
	if err := mds.client.ImportUsers(ctx, text); err != nil {
		return err
	}
	if err := mds.client.Do(ctx, CreateSubvolumeGroup(fileSystem, sharedGroup)); err != nil {
		return err
	}
	return mds.client.Do(ctx, SetApplicationKey(poolFiles, fileSystem, sharedGroup, "volumes"))
}

func mdsUnit(p plan) component.Unit {
	return component.Unit{
		Reads: []string{settingsFile},
		Name:  "ceph-mds@" + p.node + ".service", Description: "Ceph metadata server " + p.node,
		Head:        afterMonitor(p.node),
		Credentials: [][2]string{{"keyring", runDir + "/metadata.keyring"}},
		Lines: append(daemonLines(), "PrivateDevices=yes",
			"ExecStart=/usr/bin/ceph-mds --foreground --id "+p.node+" --keyring %d/keyring"),
	}
}

// checkFileSystem returns nil if the file system exists.
func checkFileSystem(c *cluster) error {
	if hadFileSystem(c.Pools) && c.Files.ID > 0 {
		return nil
	}
	return errors.New("the Ceph file system does not exist yet")
}

// hasFileSystem returns nil if the file system exists. The only metadata server must also be active; among several,
// that is not a matter of this host.
func (mds *fileSystemDaemon) hasFileSystem(ctx context.Context) error {
	c, err := mds.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	if err := checkFileSystem(c); err != nil || len(mds.placement.Managers) > 1 {
		return err
	}
	state := "none is running"
	for _, s := range c.Files.Servers {
		if state = s.Status; strings.HasPrefix(state, "up:active") {
			return nil
		}
	}
	return fmt.Errorf("no metadata server is active for the file system: %s", state)
}

func (mds *fileSystemDaemon) createFileSystem(ctx context.Context) error {
	mds.cache.invalidate()
	c, err := mds.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	if checkFileSystem(c) == nil {
		return nil // the metadata server is starting
	}
	mds.cache.invalidate()
	return mds.client.Do(ctx, NewFileSystem(fileSystem, poolMetadata, poolFiles))
}

// hadFileSystem reports whether a file system was created in the pools.
func hadFileSystem(pools []pool) bool {
	return slices.ContainsFunc(pools, func(p pool) bool {
		return p.Name == poolMetadata && p.Applications[fileSystem]["metadata"] != nil
	})
}
