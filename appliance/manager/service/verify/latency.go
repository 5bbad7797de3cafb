package verify

import (
	"bytes"
	"cmp"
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
	"roost/appliance/spec"
)

const (
	latencyUnit = "roost-latency.service" // the daemon's sandbox forbids real-time priorities
	latencyFile = "run/roost/latency.json"
	latencyTime = 20 * time.Second
)

func (a *Agent) measureLatency(ctx context.Context) (out outcome, err error) {
	cpus := cmp.Or(a.Config(), &spec.Config{}).CPU
	if err := linux.CheckIsolation(a.Root, cpus); err != nil {
		return outcome{Code: codeNotIsolated}, err
	}
	version, _ := os.ReadFile(filepath.Join(a.Root, "proc/version"))
	if !cpus.Isolate && !bytes.Contains(version, []byte("PREEMPT_RT")) {
		return outcome{Skipped: "it has no real-time kernel, and no isolated CPUs"}, nil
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

// RecordLatency measures the worst wakeup latency of a real-time thread on each CPU of [latencyCPUs], like
// cyclictest, and writes it for the [Agent]. The process must run with GODEBUG=asyncpreemptoff=1.
func RecordLatency(ctx context.Context, root string) error {
	debug.SetGCPercent(-1)
	_ = unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT) // hosts have no swap
	out, err := worstLatency(ctx, root, latencyTime)
	if err != nil {
		out.Error = err.Error()
	}
	b, _ := json.Marshal(out) // a plain struct
	return linux.Replace(filepath.Join(root, latencyFile), b, 0o600)
}

// worstLatency returns microseconds.
func worstLatency(ctx context.Context, root string, d time.Duration) (outcome, error) {
	cpus, label, err := latencyCPUs(root)
	if err != nil {
		return outcome{}, err
	}
	if len(cpus) == 0 {
		return outcome{Skipped: "workloads have all of its isolated CPUs; lock the host to measure them"}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(len(cpus) + 1)) // each thread keeps its P while it sleeps
	worst := make([]time.Duration, len(cpus))
	failures := make([]error, len(cpus))
	var threads sync.WaitGroup
	for i, cpu := range cpus {
		threads.Go(func() { worst[i], failures[i] = measureCPU(ctx, cpu) })
	}
	threads.Wait()
	slowest := slices.Index(worst, slices.Max(worst))
	out := outcome{
		Value: float64(worst[slowest].Microseconds()),
		Text:  fmt.Sprintf("%s on %s %s; CPU %d was the slowest", d, label, spec.CPUList(cpus), cpus[slowest]),
	}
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
