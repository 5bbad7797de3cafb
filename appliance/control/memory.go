package control

import (
	"runtime/debug"
	"runtime/metrics"
)

// MemoryMax is the limit of roost-control.service in bytes, as its unit file sets it.
const MemoryMax = 2 << 30

// LimitMemory tunes the garbage collector for a process that runs a control plane. The soft limit is far above the
// usual heap, because the collector runs continuously while the live data exceed it.
func LimitMemory() {
	debug.SetGCPercent(30) // memory is scarcer here than CPU time
	debug.SetMemoryLimit(MemoryMax / 4 * 3)
}

// memoryUsed returns the live heap as a percentage of the limit from which [LimitMemory] derived the soft one.
func memoryUsed() float64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return 75 * float64(samples[0].Value.Uint64()) / float64(samples[1].Value.Uint64())
}
