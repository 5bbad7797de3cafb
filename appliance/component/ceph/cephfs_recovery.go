package ceph

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/images/sleep"
)

// A monitor that was rebuilt from the OSDs has lost the file system map, whose epoch starts over. A metadata server
// numbers its requests with the epoch in which it took over, and an OSD acknowledges a request whose number it has
// logged without executing it (PrimaryLogPG::do_op). No metadata server may therefore take over until the epoch is
// above all that the OSDs have logged.

// recoveryKey is set in the application metadata of the metadata pool until then.
const recoveryKey = "recovering" // frozen: stored in the cluster

// beginRecovery adds the existing file system to a rebuilt monitor, closed to metadata servers. Without --recover they
// would initialize it again (Ceph's documentation, "Recovering the file system after catastrophic Monitor store loss").
func (b *reconciler) beginRecovery(ctx context.Context) error {
	_, err := b.ceph(ctx, nil, "osd", "pool", "application", "set", poolMetadata, fileSystem, recoveryKey, "yes")
	if err == nil {
		_, err = b.ceph(ctx, nil, "fs", "new", fileSystem, poolMetadata, poolFiles, "--force", "--recover")
	}
	return err
}

func (b *reconciler) isRecovered(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err == nil && slices.ContainsFunc(c.Pools, func(p pool) bool {
		return p.Name == poolMetadata && p.Applications[fileSystem][recoveryKey] != nil
	}) {
		return errors.New("the file system is closed until its placement groups are active and their logs are read")
	}
	return err
}

// completeRecovery raises the epoch, and opens the file system to metadata servers.
func (b *reconciler) completeRecovery(ctx context.Context) error {
	defer b.invalidate()
	c, err := b.recentStatus(ctx, 0)
	for err == nil && (len(c.Placement.Groups) == 0 || c.reachable() != nil) && sleep.For(ctx, 5*time.Second) {
		c, err = b.recentStatus(ctx, 0)
	}
	if err := errors.Join(err, ctx.Err()); err != nil || b.isRecovered(ctx) == nil {
		return err
	}
	logged, err := b.loggedEpoch(ctx, c)
	if err != nil {
		return err
	}
	for epoch := c.Files.Epoch; epoch < logged; epoch = c.Files.Epoch {
		commands := strings.Repeat("fs set "+fileSystem+" joinable false\n", min(logged-epoch, 200)) // one epoch each
		if _, err := b.ceph(ctx, []byte(commands)); err != nil {
			return err
		}
		if c, err = b.recentStatus(ctx, 0); err != nil {
			return err
		}
		if c.Files.Epoch == epoch {
			return fmt.Errorf("cannot raise the epoch of the file system from %d to %d", epoch, logged)
		}
	}
	if _, err := b.ceph(ctx, nil, "fs", "set", fileSystem, "joinable", "true"); err != nil {
		return err
	}
	_, err = b.ceph(ctx, nil, "osd", "pool", "application", "rm", poolMetadata, fileSystem, recoveryKey)
	return err
}

// requestID matches the ID of a metadata server's request, mds.RANK.EPOCH:NUMBER, in the log of a placement group.
var requestID = regexp.MustCompile(`"reqid":\s*"mds\.\d+\.(\d+):`)

// loggedEpoch returns the highest epoch of a metadata server in the logs of the file system's placement groups.
func (b *reconciler) loggedEpoch(ctx context.Context, c *cluster) (highest int, err error) {
	var mu sync.Mutex // guards highest
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for _, p := range c.Pools {
		for n := 0; n < p.Groups && p.Applications[fileSystem] != nil; n++ {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
				defer cancel()
				log, err := b.ceph(ctx, nil, "tell", fmt.Sprintf("%d.%x", p.ID, n), "log") // frozen: Ceph's command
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
