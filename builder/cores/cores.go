// Package cores schedules the tasks of one build on the host's CPUs.
//
// A build has two kinds of tasks. Maintainer scripts run sequentially and form the critical path. Unpacking,
// decompressing, compressing and compiling can run at any time before their result is needed. A [Pool] runs the first
// kind immediately, and the second kind in FIFO order on the remaining CPUs. No CPU is idle, and the first kind never
// waits for the second.
//
// The output of a build never depends on a pool, which affects only timing.
//
// Rejected: nice(2) for the second kind (Go moves goroutines between threads, and a starved thread delays garbage
// collection) and more goroutines than CPUs (scripts then get a third of one).
package cores

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Pool limits concurrent tasks to a number of CPUs.
type Pool struct {
	mu    sync.Mutex
	free  int // negative if urgent tasks oversubscribe the pool
	queue []chan struct{}
}

// New returns a pool of n CPUs.
func New(n int) *Pool { return &Pool{free: max(n, 1)} }

// Go runs f in group once a CPU is free and all earlier tasks have started. If ctx ends first, f does not run.
func (p *Pool) Go(ctx context.Context, group *errgroup.Group, f func() error) {
	turn := p.enqueue()
	group.Go(func() error { return p.run(ctx, turn, f) })
}

// Do is like Go, but waits for f.
func (p *Pool) Do(ctx context.Context, f func() error) error { return p.run(ctx, p.enqueue(), f) }

// Urgent runs f immediately. Other tasks have one CPU less until it returns.
func (p *Pool) Urgent(f func() error) error {
	p.add(-1)
	defer p.add(1)
	return f()
}

// enqueue adds a task to the queue and returns a channel that is closed when it may run.
func (p *Pool) enqueue() chan struct{} {
	turn := make(chan struct{})
	p.mu.Lock()
	p.queue = append(p.queue, turn)
	p.mu.Unlock()
	p.add(0)
	return turn
}

func (p *Pool) run(ctx context.Context, turn chan struct{}, f func() error) error {
	select {
	case <-turn:
		defer p.add(1)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return f()
	case <-ctx.Done():
		p.cancel(turn)
		return ctx.Err()
	}
}

// cancel removes a task from the queue, or releases its CPU if it already got one.
func (p *Pool) cancel(turn chan struct{}) {
	p.mu.Lock()
	at := slices.Index(p.queue, turn)
	if at >= 0 {
		p.queue = slices.Delete(p.queue, at, at+1)
	}
	p.mu.Unlock()
	if at < 0 {
		p.add(1)
	}
}

// add changes the number of free CPUs and wakes the next tasks.
func (p *Pool) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free += n
	for p.free > 0 && len(p.queue) > 0 {
		close(p.queue[0])
		p.queue = p.queue[1:]
		p.free--
	}
}
