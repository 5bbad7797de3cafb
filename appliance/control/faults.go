package control

import (
	"context"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/fault/message"
	"roost/appliance/store"
	"roost/images/durable"
)

func (c *Control) newFaults() *fault.Manager {
	config := fault.Config{Store: c.store, Log: c.config.Log,
		Told: func(tx *store.Tx) string { return c.messages.Told(tx) }}
	if c.config.own {
		config.Votes = func(ctx context.Context) (*api.StoreStatus, error) { return c.quorum.Status(ctx) }
		config.Backups = func(ctx context.Context) (*api.SiteStatus, error) { return c.backups.Status(ctx) }
		config.Learn = (&learner{control: c, asked: map[string]time.Time{}}).learn
	}
	return fault.New(config)
}

// watchFaults returns the two rounds of the fault manager: one compares the records with the alarms, the other follows
// from time. Beside them, receivers are told.
func (c *Control) watchFaults() []manager {
	c.Beside(c.messages.Run)
	if c.config.membership != nil {
		c.local = append(c.local, c.watchQuorum(false))
	}
	return []manager{
		{
			name: "alarms", ensure: c.faults.Ensure, follows: []string{"host", "site", "update", "operator", "config"},
			pause: 50 * time.Millisecond, every: 10 * time.Second,
		},
		{
			name: "delays of alarms", ensure: c.faults.Advance, follows: []string{"alarm"},
			pause: 20 * time.Millisecond, every: time.Second, takeOver: c.faults.TakeOver,
		},
	}
}

// watchQuorum returns the round in which this controller notifies receivers that it has no quorum. starting says
// that it has had none yet.
func (c *Control) watchQuorum(starting bool) manager {
	var files message.Files
	if dir, err := durable.Open(filepath.Join(c.config.Dir, "notifications"), 0o600); err == nil {
		files = dir
	} else {
		c.config.Log.Warn("a restart may lose the notification that quorum is back", "error", err)
	}
	outage := c.messages.Outage(c.config.Self.Name, files)
	outage.Starting = starting
	ensure := func(ctx context.Context) error { return outage.Ensure(ctx, c.faults.Outage(time.Now())) }
	return manager{name: "quorum notifications", ensure: ensure, every: lookEvery}
}

// watchSelf returns the round in which this controller looks at its own store.
func (c *Control) watchSelf() manager {
	self := &self{control: c, have: map[string]api.Severity{}}
	return manager{name: "own store", ensure: self.Ensure, every: lookEvery}
}
