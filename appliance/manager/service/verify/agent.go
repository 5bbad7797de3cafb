package verify

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/images/durable"
)

// Machine is the host of an agent; linux.Machine implements it.
type Machine interface {
	LendWatchdog(ctx context.Context, lend bool) error
	RunUnit(ctx context.Context, unit string) error
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
}

// Agent runs the tasks of a host. All fields are required.
type Agent struct {
	Site         poll.Site
	Root         string
	Host, BootID string
	State        *durable.Dir
	Machine      Machine
	Now          func() time.Time
	Config       func() *spec.Config  // returns nil if the host has none yet
	Components   map[string]Component // components by family
}

// Run works until ctx ends. A task that hangs, as on a dead disk, does not delay the next one.
func (a *Agent) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	var last atomic.Pointer[outcome]
	cancel := context.CancelFunc(func() {})
	loop := &poll.Loop[*outcome, *task]{Site: a.Site, Topic: Topic, BootID: a.BootID, Status: last.Load}
	loop.Apply = func(t *task) {
		cancel()
		if t == nil {
			return
		}
		running, stop := context.WithCancel(ctx)
		cancel = stop
		tasks.Go(func() {
			out, err := a.run(running, t, &tasks)
			out.ID = t.ID
			if err != nil {
				out.Error = err.Error()
			}
			if running.Err() == nil {
				last.Store(&out)
				loop.Wake()
			}
		})
	}
	return loop.Run(ctx)
}

// run returns the outcome of a task. Work that continues until ctx ends joins background.
func (a *Agent) run(ctx context.Context, t *task, background *sync.WaitGroup) (outcome, error) {
	switch t.Kind {
	case kindClock:
		return outcome{Time: a.Now()}, nil
	case kindKVM:
		return outcome{}, createVM(a.Root)
	case kindWatchdog:
		return findWatchdog(a.Root)
	case kindFsync:
		return measureFsync(ctx, a.Root)
	case kindLatency:
		return a.measureLatency(ctx)
	case kindListen:
		return outcome{}, listen(ctx, t, background)
	case kindMTU:
		return measureMTU(ctx, t)
	case kindThroughput:
		return measureThroughput(ctx, t)
	case kindVolume:
		return a.testVolume(ctx, t.Pool)
	case kindWorkload:
		return a.testWorkloads(ctx, t)
	case kindReset:
		return a.reset(ctx, t)
	}
	return outcome{Skipped: "its release does not have this check"}, nil
}
