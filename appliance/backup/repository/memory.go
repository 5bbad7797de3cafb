package repository

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"roost/images/sleep"
)

// leastMemoryLimit suffices for the buffers of chunks and packs, which garbage would otherwise double.
const leastMemoryLimit = 160 << 20

// LimitMemory keeps the soft memory limit of a process that uses a repository above its live heap, until ctx ends.
// That grows with the repository, and at a fixed limit the process would do little but collect garbage.
func LimitMemory(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for running := true; running; running = sleep.For(ctx, 200*time.Millisecond) {
		metrics.Read(live)
		debug.SetMemoryLimit(max(leastMemoryLimit, int64(live[0].Value.Uint64())*3/2))
	}
}
