package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/linux/sparse"
	"roost/images/sleep"
)

// A volume has no snapshots: the state partition is ext4, which has no reflinks, and device-mapper would have to be
// below a volume before it is mounted. So a backup copies as a live migration does. It sends the volume while a tracker
// collects the blocks that change. Rounds then copy those to a staging file, until no write completes during one. What
// was sent, overwritten with the staging file, is the volume at that instant. A freeze only provides such a round,
// and the file system's cache: the copy is of one instant without it, too.
//
// Rejected: a freeze for the entire copy; a complete local copy, for which a large volume leaves no room; and sending
// the rounds, which would never end with a slow target.

const (
	readers     = 8
	shortRound  = 300 * time.Millisecond // duration of a round after which a freeze is tried
	frozenLimit = time.Second            // time for the rounds during a freeze
	maxFreezes  = 3
	settleLimit = time.Minute // time for rounds that become no smaller
)

// mirror copies the blocks of a volume that change.
type mirror struct {
	volume, staging *os.File
	size            int64
	take            func() (blocks, error)
	freeze          func(context.Context) (thaw func() error, err error)
	checkRoom       func() error
	to              *sparse.Writer

	buffer []byte // a segment for each reader
	staged blocks
}

// run sends the volume, and returns its consistency.
func (m *mirror) run(ctx context.Context) (consistency string, err error) {
	var free func()
	m.buffer, free, err = sparse.Buffer(readers * segmentSize)
	if err != nil {
		return "", err
	}
	defer free()
	m.staged = blocks{}
	if err = m.to.File(ctx, diskName, m.volume, m.size); err == nil {
		consistency, err = m.converge(ctx)
	}
	for _, segment := range slices.Sorted(maps.Keys(m.staged)) {
		if err == nil {
			err = m.copySegment(m.to, m.staging, segment, m.staged[segment], m.buffer)
		}
	}
	return consistency, err
}

// converge runs rounds until one finds no change.
func (m *mirror) converge(ctx context.Context) (consistency string, err error) {
	smallest := -1
	improved := time.Now()
	for freezes := 0; time.Since(improved) < settleLimit; {
		start := time.Now()
		n, err := m.round(ctx)
		if err != nil {
			return "", err
		}
		if smallest < 0 || n < smallest*9/10 {
			smallest = n
			improved = time.Now()
		}
		if m.freeze != nil && freezes < maxFreezes && time.Since(start) < shortRound {
			freezes++
			consistency, err = m.finishFrozen(ctx)
			if consistency != "" || err != nil {
				return consistency, err
			}
		} else if n == 0 {
			return api.ConsistencyCrash, nil
		}
	}
	return "", errors.New("it is written without pause, or faster than it can be copied; " +
		"run the backup at a quieter time, or exclude it")
}

// finishFrozen returns no consistency if the freeze has failed, or has ended before the copy was complete.
func (m *mirror) finishFrozen(ctx context.Context) (consistency string, err error) {
	frozen, expire := context.WithCancel(ctx)
	started := make(chan struct{})
	thawed := error(nil)
	var holder sync.WaitGroup
	holder.Go(func() { // the thaw depends on no disk and no connection
		defer expire()
		var thaw func() error
		thaw, thawed = m.freeze(ctx)
		if thawed == nil {
			close(started)
			sleep.For(frozen, frozenLimit)
			expire()
			thawed = thaw()
		}
	})
	complete := false
	for !complete && err == nil && frozen.Err() == nil {
		var n int
		select {
		case <-started:
			n, err = m.round(ctx)
			complete = n == 0 && frozen.Err() == nil
		default: // the file system is writing its cache
			n, err = m.round(ctx)
			if n == 0 {
				sleep.For(frozen, 5*time.Millisecond)
			}
		}
	}
	expire()
	holder.Wait()
	if err != nil || !complete {
		return "", err
	} else if thawed != nil {
		return api.ConsistencyCrash, nil
	}
	return api.ConsistencyFrozen, nil
}

// round copies the blocks that have changed since the start of the previous round, and returns their number.
func (m *mirror) round(ctx context.Context) (n int, err error) {
	changed, err := m.take()
	if err != nil || len(changed) == 0 {
		return 0, cmp.Or(err, ctx.Err())
	}
	segments := slices.Sorted(maps.Keys(changed))
	for segment, set := range changed {
		m.staged[segment] |= set
		n += bits.OnesCount64(set)
	}
	var sending sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	for reader := range min(readers, len(segments)) {
		group.Go(func() (err error) {
			for i := reader; i < len(segments) && err == nil; i += readers {
				sending.Lock()
				err = cmp.Or(ctx.Err(), m.to.KeepAlive(), m.checkRoom())
				sending.Unlock()
				if err == nil {
					err = m.copySegment(m.staging, m.volume, segments[i], changed[segments[i]],
						m.buffer[reader*segmentSize:])
				}
			}
			return err
		})
	}
	return n, group.Wait()
}

// copySegment copies a set of blocks.
func (m *mirror) copySegment(to io.WriterAt, from *os.File, segment int64, set uint64, buffer []byte) error {
	for set != 0 {
		first := bits.TrailingZeros64(set)
		count := bits.TrailingZeros64(^(set >> first))
		set &^= (1<<count - 1) << first
		offset := segment + int64(first)*blockSize
		if offset >= m.size {
			return errResized
		}
		data := buffer[:min(int64(count)*blockSize, m.size-offset)]
		if _, err := from.ReadAt(data, offset); err != nil {
			return fmt.Errorf("cannot read at byte %d: %w", offset, err)
		}
		if _, err := to.WriteAt(data, offset); err != nil {
			return err
		}
	}
	return nil
}
