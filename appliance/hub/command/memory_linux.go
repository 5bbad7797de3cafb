package command

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"roost/images/sleep"
)

const (
	garbageBytes   = 80 << 20 // garbage that may accumulate between two collections
	leastGCPercent = 8        // keeps the collector's share of the CPU bounded
	defaultPercent = 100      // Go's own setting
)

// limitGarbage tunes the garbage collector until ctx ends, unless GOGC is set. Most of a large hub's memory belongs to
// its links, and by default any busy period would double it. A fixed low percentage would slow a small hub down.
func limitGarbage(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	used := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	for present := defaultPercent; sleep.For(ctx, time.Second); {
		metrics.Read(used)
		if next := gcPercent(used[0].Value.Uint64() + used[1].Value.Uint64()); next != present {
			debug.SetGCPercent(next)
			present = next
		}
	}
}

// gcPercent returns the setting of the garbage collector for the bytes of the live heap and the stacks.
func gcPercent(used uint64) int {
	return int(min(max(100*garbageBytes/max(used, 1), leastGCPercent), defaultPercent))
}
