package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images/sleep"
)

const (
	steadyFor = time.Hour
	overload  = 4 // busy processes for each processor
)

// steady counts takeovers while nothing fails, and workloads want more processor time than there is.
func (b *bench) steady(ctx context.Context) ([]Row, error) {
	var heard epochs
	var takeovers int
	var resident int64
	err := b.crowd(ctx, &heard, func(s *site, _ string) error {
		return underLoad(ctx, func() error {
			before := heard.count()
			for begun := time.Now(); time.Since(begun) < steadyFor && sleep.For(ctx, 10*time.Second); {
				for _, c := range s.running {
					resident = max(resident, field(fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid), "VmRSS")<<10)
				}
				if n := heard.count() - before; n > takeovers {
					takeovers = n
					b.say("takeover %d", n)
				}
			}
			_, err := s.whole(ctx) // a site that has ended has no takeovers either
			if before == 0 {
				err = errors.New("the hosts have heard of no epoch")
			}
			return err
		})
	})
	note := fmt.Sprintf("three controllers and %d hosts, beside a cgroup with %d busy processes for each processor",
		crowdSize, overload)
	return []Row{
		{What: "an hour under load, needless takeovers", Unit: Count, Target: Target{Zero: true},
			Results: []Result{sideOf(ours, float64(takeovers), note, err)}},
		{What: "an hour under load, largest controller", Unit: Megabytes, Target: Target{Limit: 150},
			Results: []Result{sideOf(ours, float64(resident)/1e6, note, err)}},
	}, err
}

// epochs is a part of hosts that collects the epochs of their orders. Each takeover begins one.
type epochs struct{ seen sync.Map }

func (*epochs) Report(context.Context, *api.Report) error { return nil }

func (e *epochs) Apply(_ context.Context, o *api.Orders) error {
	if o.Epoch > 0 {
		e.seen.Store(o.Epoch, nil)
	}
	return nil
}

func (e *epochs) count() (n int) {
	for range e.seen.Range {
		n++
	}
	return n
}

// underLoad runs f while a cgroup of the default weight keeps all processors busy.
func underLoad(ctx context.Context, f func() error) (err error) {
	root := "/sys/fs/cgroup"
	if linux.Exists(root + "/cpu/cpu.shares") { // version 1
		root += "/cpu"
	}
	group, err := os.MkdirTemp(root, "roost-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(group)) }()
	if !linux.Exists(group+"/cpu.shares") && !linux.Exists(group+"/cpu.weight") {
		return fmt.Errorf("cannot weigh cgroups: write +cpu to %s/cgroup.subtree_control", root)
	}
	for range overload * runtime.NumCPU() {
		busy, err := start(ctx, nil, "sh", "-c", "while :; do :; done")
		if err != nil {
			return err
		}
		defer busy.stop()
		pid := strconv.Itoa(busy.cmd.Process.Pid)
		if err := os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(pid), 0); err != nil {
			return err
		}
	}
	return f()
}
