package scenario

import (
	"fmt"
	"os"
	"runtime"
	"time"
)

// Slowdown is how many times as long work takes now as on an idle computer: the load average of the last minute for
// each CPU. It is between 1 and 8, because a program that spins must not extend its own limits without end.
func Slowdown() float64 {
	load := 0.0
	if text, err := os.ReadFile("/proc/loadavg"); err == nil {
		_, _ = fmt.Sscan(string(text), &load) // without it, the computer counts as idle
	}
	return min(max(1, load/float64(runtime.NumCPU())), 8)
}

// Stretch returns how long something may take now that takes d on an idle computer.
func Stretch(d time.Duration) time.Duration { return time.Duration(float64(d) * Slowdown()) }
