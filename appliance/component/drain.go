package component

import (
	"context"
	"errors"
	"sync"
	"time"

	"roost/appliance/spec"
)

// Drainable is a component whose workloads can be drained from this host.
type Drainable interface {
	// Drain cordons this host and evicts its workloads; with force it terminates them. It returns the remaining
	// workloads, each with the reason. It is called every few seconds while the host is locked.
	Drain(ctx context.Context, config *spec.Config, force bool) (left []string, err error)
	// Uncordon allows workloads on this host again, if Drain cordoned it.
	Uncordon(ctx context.Context, config *spec.Config) error
}

// Mover is a component that can move workloads to other hosts without interrupting their service.
type Mover interface {
	// Move cordons this host like Drain and takes the next step. It returns what it is waiting for. It is called every
	// second before a planned restart, until it returns nothing.
	Move(ctx context.Context, config *spec.Config) (left []string)
}

const drainTimeout = time.Minute // timeout for one round

// Drain drains all configured components in parallel. An unresponsive component counts as still having workloads.
func (a *Agent) Drain(ctx context.Context, force bool) []string {
	return a.drainEach(ctx, func(ctx context.Context, d Drainable, config *spec.Config) ([]string, error) {
		return d.Drain(ctx, config, force)
	})
}

func (a *Agent) drainEach(
	ctx context.Context, drain func(context.Context, Drainable, *spec.Config) ([]string, error),
) []string {
	config, _ := a.current()
	if config == nil {
		return []string{"unknown: this host has no configuration"}
	}
	lists := make([][]string, len(a.Components))
	_ = a.eachDrainable(ctx, config, func(ctx context.Context, i int, d Drainable) error {
		left, err := drain(ctx, d, config)
		if err != nil {
			left = append(left, a.Components[i].Name()+": "+err.Error())
		}
		lists[i] = left
		return nil
	})
	var all []string
	for _, left := range lists {
		all = append(all, left...)
	}
	return all
}

// Move continues to move the workloads of all configured components, and returns those that it is waiting for.
func (a *Agent) Move(ctx context.Context) (left []string) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	config, _ := a.current()
	for _, c := range a.Components {
		if m, ok := c.(Mover); ok && config != nil && c.Wanted(config) {
			left = append(left, m.Move(ctx, config)...)
		}
	}
	return left
}

// Uncordon allows workloads on this host again.
func (a *Agent) Uncordon(ctx context.Context) error {
	config, _ := a.current()
	if config == nil {
		return errors.New("this host has no configuration")
	}
	return a.eachDrainable(ctx, config, func(ctx context.Context, _ int, d Drainable) error {
		return d.Uncordon(ctx, config)
	})
}

func (a *Agent) eachDrainable(
	ctx context.Context, config *spec.Config, do func(context.Context, int, Drainable) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	errs := make([]error, len(a.Components))
	var group sync.WaitGroup
	for i, c := range a.Components {
		if d, ok := c.(Drainable); ok && c.Wanted(config) {
			group.Go(func() { errs[i] = do(ctx, i, d) })
		}
	}
	group.Wait()
	return errors.Join(errs...)
}
