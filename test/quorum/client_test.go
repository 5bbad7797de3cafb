package quorum

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	clients     = 4
	thinkTime   = 20 * time.Millisecond
	newRegister = 10 * time.Second // a short history is judged fast
)

// crowd is the clients and what they were told.
type crowd struct {
	site  *site
	began time.Time
	doom  atomic.Bool // the next host that acknowledges a change is killed at once

	mu      sync.Mutex
	history []operation
	refused int
}

// run has clients read and write until ctx ends.
func (c *crowd) run(ctx context.Context, seed uint64) {
	var wait sync.WaitGroup
	for n := range clients {
		wait.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(n)))
			for serial := 0; ctx.Err() == nil; serial++ {
				o := operation{Client: n, Value: fmt.Sprintf("%d-%d", n, serial)}
				o.Key = fmt.Sprintf("%d-%d", time.Since(c.began)/newRegister, random.IntN(2))
				o.Do = []string{"read", "swap", "append", "append", "length"}[random.IntN(5)]
				c.try(ctx, o, random)
				rest(ctx, thinkTime)
			}
		})
	}
	wait.Wait()
}

// try goes from host to host until one does not refuse.
func (c *crowd) try(ctx context.Context, o operation, random *rand.Rand) {
	h := c.site.hosts[random.IntN(voters)]
	for ctx.Err() == nil {
		o.Call = moment()
		a, err := h.ask(request{Do: o.Do, Key: o.Key, Value: o.Value})
		o.Return = moment()
		if err == nil {
			if (o.Do == "swap" || o.Do == "append") && c.doom.CompareAndSwap(true, false) {
				h.signal(unix.SIGKILL)
			}
			o.Got = a.Value
			o.Count = a.Count
			c.note(o)
			return
		}
		if !a.Refused {
			o.Return = never
			c.note(o)
			return
		}
		c.mu.Lock()
		c.refused++
		c.mu.Unlock()
		h = c.site.at(a.Other)
		if h == nil {
			h = c.site.hosts[random.IntN(voters)]
			rest(ctx, thinkTime)
		}
	}
}

func (c *crowd) note(o operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = append(c.history, o)
}

// count says how many operations were answered, and how many not.
func (c *crowd) count() (answered map[string]int, unknown int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answered = map[string]int{}
	for _, o := range c.history {
		if o.Return == never {
			unknown++
		} else {
			answered[o.Do]++
		}
	}
	return answered, unknown
}
