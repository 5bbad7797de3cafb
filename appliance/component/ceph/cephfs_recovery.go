package ceph

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/pool"
	"roost/images/sleep"
)

// A monitor that was rebuilt from the OSDs has lost the file system map, whose epoch starts over. A metadata server
// numbers its requests with the epoch in which it took over, and an OSD acknowledges a request whose number it has
// logged without executing it (PrimaryLogPG::do_op). No metadata server may therefore take over until the epoch is
// above all that the OSDs have logged.

func (mds *fileSystemDaemon) isRecovered(ctx context.Context) error {
	c, err := mds.cache.Status(ctx)
	if err == nil && slices.ContainsFunc(c.Pools, func(p client.Pool) bool {
		return p.Name == pool.Metadata && p.Applications[pool.FileSystem][pool.RecoveryKey] != nil
	}) {
		return errors.New("the file system is closed until its placement groups are active and their logs are read")
	}
	return err
}

// completeRecovery raises the epoch, and opens the file system to metadata servers.
func (mds *fileSystemDaemon) completeRecovery(ctx context.Context) error {
	defer mds.cache.Invalidate()
	c, err := mds.cache.Recent(ctx, 0)
	for err == nil && (len(c.Placement.Groups) == 0 || c.Reachable() != nil) && sleep.For(ctx, 5*time.Second) {
		c, err = mds.cache.Recent(ctx, 0)
	}
	if err := errors.Join(err, ctx.Err()); err != nil || mds.isRecovered(ctx) == nil {
		return err
	}
	logged, err := mds.loggedEpoch(ctx, c)
	if err != nil {
		return err
	}
	for epoch := c.Files.Epoch; epoch < logged; epoch = c.Files.Epoch {
		if err := mds.client.RaiseFileSystemEpoch(ctx, pool.FileSystem, min(logged-epoch, 200)); err != nil {
			return err
		}
		c, err = mds.cache.Recent(ctx, 0)
		if err != nil {
			return err
		}
		if c.Files.Epoch == epoch {
			return fmt.Errorf("cannot raise the epoch of the file system from %d to %d", epoch, logged)
		}
	}
	if err := mds.client.Do(ctx, client.OpenFileSystem(pool.FileSystem)); err != nil {
		return err
	}
	return mds.client.Do(ctx, client.RemoveApplicationKey(pool.Metadata, pool.FileSystem, pool.RecoveryKey))
}

// requestID matches the ID of a metadata server's request, mds.RANK.EPOCH:NUMBER, in the log of a placement group.
var requestID = regexp.MustCompile(`"reqid":\s*"mds\.\d+\.(\d+):`)

// loggedEpoch returns the highest epoch of a metadata server in the logs of the file system's placement groups.
func (mds *fileSystemDaemon) loggedEpoch(ctx context.Context, c *client.Status) (highest int, err error) {
	var mu sync.Mutex // guards highest
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for _, p := range c.Pools {
		for n := 0; n < p.Groups && p.Applications[pool.FileSystem] != nil; n++ {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
				defer cancel()
				log, err := mds.client.GroupLog(ctx, p.ID, n)
				mu.Lock()
				defer mu.Unlock()
				for _, match := range requestID.FindAllSubmatch(log, -1) {
					epoch, _ := strconv.Atoi(string(match[1])) // Ceph's has 32 bits
					highest = max(highest, epoch)
				}
				return err
			})
		}
	}
	err = group.Wait()
	return highest, err
}
