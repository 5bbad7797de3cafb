package service

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/store"
)

// Topic is the topic of package poll on which controllers receive placements with isolations, and report the stages
// that they have completed. With reports, each stage would take ten seconds.
const Topic = "isolation" // frozen: part of a route

// progress is the status of [Topic].
type progress struct {
	Stages map[string]api.State `json:"stages,omitempty"` // completed stage, by fence ID
}

// push is the orders of [Topic].
type push struct {
	Epoch     int64          `json:"epoch,omitempty"`
	Placement *api.Placement `json:"placement,omitempty"` // absent if it has no isolation
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.polls.Serve, Reset: m.polls.Reset}
}

// RunTopic publishes placements, and reconciles when a stage is complete. It runs on the active controller.
func (m *Manager) RunTopic(ctx context.Context, log *slog.Logger) error {
	check := func(err error) {
		if err != nil && ctx.Err() == nil {
			log.Warn("cannot exchange the isolations of fenced hosts; retrying", "error", err)
		}
	}
	var publisher sync.WaitGroup
	defer publisher.Wait()
	publisher.Go(func() {
		m.config.Store.Follow(ctx, []string{"placement"}, 0, time.Minute, func(ctx context.Context) {
			epoch, err := m.config.Store.Epoch(ctx)
			if err == nil {
				err = m.publish(ctx, epoch)
			}
			check(err)
		})
	})
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.polls.Changed():
			check(m.change(ctx, func(tx *store.Tx) bool {
				return stepIsolations(store.Placement(tx).Clone(), m.facts(tx)) != "" && m.reconcile(tx)
			}))
		}
	}
}

func (m *Manager) publish(ctx context.Context, epoch int64) error {
	return m.config.Store.View(ctx, func(tx *store.Tx) (err error) {
		p := store.Placement(tx)
		orders := push{}
		if len(p.Isolations) > 0 {
			orders = push{epoch, p}
		}
		for _, in := range slices.Concat(p.Managers, p.Servers) {
			err = errors.Join(err, m.polls.Publish(in.Host, orders))
		}
		return err
	})
}

// RunTopic polls [Topic] until ctx ends. Only controllers need it.
func (a *Agent) RunTopic(ctx context.Context, site poll.Site, bootID string) error {
	a.loop.Status = a.progress
	a.loop.Site = site
	a.loop.Topic = Topic
	a.loop.BootID = bootID
	a.loop.Apply = func(p push) {
		_ = a.Apply(ctx, &api.Orders{Epoch: p.Epoch, Placement: p.Placement}) // the next report retries, and logs
	}
	return a.loop.Run(ctx)
}

// Complete reports that a component has done the work of an isolation's stage.
func (a *Agent) Complete(i api.Isolation) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.Placement().Isolation(i.Host)
	if now == nil || now.Fence != i.Fence || now.State != i.State || a.completed[i.Fence] == i.State {
		return
	}
	next := map[string]api.State{}
	for _, other := range a.Placement().Isolations {
		if stage := a.completed[other.Fence]; stage == other.State {
			next[other.Fence] = stage
		}
	}
	a.completed = next
	next[i.Fence] = i.State
	a.loop.Wake()
}

func (a *Agent) progress() progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	return progress{a.completed}
}
