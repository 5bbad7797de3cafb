package call

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"

	"roost/appliance/api/poll"
)

// Callee is a host's end of a topic whose calls take In and return Out.
type Callee[In, Out any] struct {
	Site   poll.Site
	Topic  string
	Handle func(context.Context, In) (Out, error) // runs one call; several may run at a time

	mu      sync.Mutex                    // guards the fields below
	cancels map[string]context.CancelFunc // functions that end the ordered calls, by ID
	results map[string]result             // results of the ordered calls that have ended, by ID
}

// Run serves calls until ctx ends.
func (c *Callee[In, Out]) Run(ctx context.Context) error {
	c.cancels = map[string]context.CancelFunc{}
	c.results = map[string]result{}
	var running sync.WaitGroup
	defer running.Wait()
	loop := &poll.Loop[map[string]result, map[string]In]{Site: c.Site, Topic: c.Topic, Status: c.status}
	loop.Apply = func(orders map[string]In) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.dropWithdrawn(orders)
		for id, in := range orders {
			if c.cancels[id] != nil {
				continue
			}
			ctx, cancel := context.WithCancel(ctx)
			c.cancels[id] = cancel
			running.Go(func() {
				c.finish(id, encode(c.Handle(ctx, in)))
				loop.Wake()
			})
		}
	}
	return loop.Run(ctx)
}

// dropWithdrawn ends the calls for which nobody waits. The caller holds mu.
func (c *Callee[In, Out]) dropWithdrawn(orders map[string]In) {
	for id, cancel := range c.cancels {
		if _, ordered := orders[id]; !ordered {
			cancel()
			delete(c.cancels, id)
			delete(c.results, id)
		}
	}
}

func (c *Callee[In, Out]) finish(id string, r result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cancels[id] != nil {
		c.results[id] = r
	}
}

// status returns as many results as fit into a request. The others follow once the site has received those.
func (c *Callee[In, Out]) status() map[string]result {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := maps.Clone(c.results)
	size := 0
	for id, r := range c.results {
		if size+len(r.Value) > MaxResult {
			delete(out, id)
			continue
		}
		size += len(r.Value)
	}
	return out
}

func encode(out any, err error) result {
	if err != nil {
		return result{Error: err.Error()}
	}
	value, err := json.Marshal(out)
	if err != nil {
		return result{Error: err.Error()}
	}
	if len(value) > MaxResult {
		return result{Error: fmt.Sprintf("the result exceeds %d MiB", MaxResult>>20)}
	}
	return result{Value: value}
}
