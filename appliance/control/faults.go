package control

import (
	"context"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/store"
	"roost/images/durable"
	"roost/images/sleep"
)

func (c *core) faultConfig() fault.Config {
	return fault.Config{
		Store: c.store, Log: c.config.Log, BMC: bmc.Of, FirewallAudit: config.FirewallAudit,
		Delivered: c.messages.Delivered,
	}
}

func (c *Control) newFaults() *fault.Manager {
	config := c.faultConfig()
	config.Votes = c.quorum.Status
	config.Backups = c.backups.Status
	config.Operations = c.operations
	config.Collect = (&factCollector{control: c, lastRun: map[string]time.Time{}}).collect
	return fault.New(config)
}

// faultModule notifies receivers, and runs the fault manager's two loops: one reconciles alarms with the records, and
// the other applies timed transitions.
func (c *Control) faultModule() module {
	m := module{run: c.messages.Run}
	m.loops = []loop{
		{
			name: "alarms", reconcile: c.reconcileAlarms,
			watches: []string{"host", "site", "update", "operator", "config", "service"},
			pause:   50 * time.Millisecond, every: 10 * time.Second,
		},
		{
			name: "delays of alarms", reconcile: c.faults.Advance, watches: []string{"alarm"},
			pause: 20 * time.Millisecond, every: time.Second, takeOver: c.faults.TakeOver,
		},
	}
	if c.config.membership != nil {
		m.localLoops = []loop{c.watchQuorum(false)}
	}
	return m
}

// alarmPausePerHost lengthens the pause between two rounds over all hosts. A large site would otherwise run a round for
// each host that confirms a change.
const alarmPausePerHost = 2 * time.Millisecond

// reconcileAlarms reconciles the alarms with the records, and then pauses in proportion to the size of the site.
func (c *Control) reconcileAlarms(ctx context.Context) error {
	if err := c.faults.Ensure(ctx); err != nil {
		return err
	}
	hosts := 0
	err := c.store.LeaseView(ctx, func(tx *store.Tx) error {
		hosts = len(store.Hosts().IDs(tx))
		return nil
	})
	sleep.For(ctx, time.Duration(hosts)*alarmPausePerHost)
	return err
}

// watchQuorum returns the loop that notifies receivers while this controller has no quorum. starting means that it has
// not had quorum since it started.
func (c *Control) watchQuorum(starting bool) loop {
	var files notify.Files
	if dir, err := durable.Open(filepath.Join(c.config.Dir, "notifications"), 0o600); err == nil {
		files = dir
	} else {
		c.config.Log.Warn("a restart may lose the notification that quorum is back", "error", err)
	}
	outage := c.messages.Outage(c.config.Self.Name, files)
	outage.Starting = starting
	ensure := func(ctx context.Context) error { return outage.Ensure(ctx, c.faults.Outage(time.Now())) }
	return loop{name: "quorum notifications", reconcile: ensure, every: checkInterval}
}

// watchStore returns the loop that checks the health of this controller's store.
func (c *Control) watchStore() loop {
	health := &storeHealth{control: c, severities: map[string]api.Severity{}}
	return loop{name: "own store", reconcile: health.Ensure, every: checkInterval}
}
