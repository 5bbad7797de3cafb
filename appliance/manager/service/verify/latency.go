package verify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"roost/appliance/linux"
)

const (
	latencyUnit = "roost-latency.service" // the daemon's sandbox forbids real-time priorities
	latencyFile = "run/roost/latency.json"
	latencyTime = 20 * time.Second
)

func (a *Agent) measureLatency(ctx context.Context) (out outcome, err error) {
	version, err := os.ReadFile(filepath.Join(a.Root, "proc/version"))
	if err != nil || !bytes.Contains(version, []byte("PREEMPT_RT")) {
		return outcome{Skipped: "it has no real-time kernel"}, nil
	}
	file := filepath.Join(a.Root, latencyFile)
	_ = os.Remove(file) // of the previous run
	if err := a.Machine.RunUnit(ctx, latencyUnit); err != nil {
		return out, err
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return out, err
	}
	return out, json.Unmarshal(b, &out)
}

// RecordLatency measures the worst wakeup latency of a real-time thread on each CPU that this process may use, like
// cyclictest, and writes it for the [Agent]. The process must run with GODEBUG=asyncpreemptoff=1.
func RecordLatency(ctx context.Context, root string) error {
	debug.SetGCPercent(-1)
	_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT) // hosts have no swap
	out, err := worstLatency(ctx, latencyTime)
	if err != nil {
		out.Error = err.Error()
	}
	b, _ := json.Marshal(out) // a plain struct
	return linux.Replace(filepath.Join(root, latencyFile), b, 0o600)
}

// worstLatency returns microseconds.
func worstLatency(ctx context.Context, d time.Duration) (outcome, error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return outcome{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	n := allowed.Count()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(n + 1)) // each thread keeps its P while it sleeps
	worst := make([]time.Duration, n)
	failures := make([]error, n)
	var threads sync.WaitGroup
	for i, cpu := 0, 0; i < n; cpu++ {
		if at := i; allowed.IsSet(cpu) {
			threads.Go(func() { worst[at], failures[at] = measureCPU(ctx, cpu) })
			i++
		}
	}
	threads.Wait()
	out := outcome{Value: float64(slices.Max(worst).Microseconds()), Text: fmt.Sprintf("%s on %d CPUs", d, n)}
	return out, errors.Join(slices.Compact(failures)...)
}

func measureCPU(ctx context.Context, cpu int) (worst time.Duration, err error) {
	runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
	var only unix.CPUSet
	only.Set(cpu)
	if err := unix.SchedSetaffinity(0, &only); err != nil {
		return 0, err
	}
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 80}, 0); err != nil {
		return 0, err
	}
	for ctx.Err() == nil {
		worst = max(worst, oversleep())
	}
	return worst, nil
}

// oversleep sleeps for a millisecond, and returns how much longer that took. Raw system calls do not enter Go's
// scheduler, whose delays would count otherwise.
func oversleep() time.Duration {
	var before, after unix.Timespec
	interval := unix.NsecToTimespec(int64(time.Millisecond))
	unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&before)), 0)
	unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&interval)), 0, 0)
	unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&after)), 0)
	return time.Duration(after.Nano() - before.Nano() - interval.Nano())
}
