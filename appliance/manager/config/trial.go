package config

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// A configuration that changes the network is on trial until the site responds and [Network.Verify] passes. Otherwise
// a wrong address, gateway or MTU would cut the host off permanently and require a site visit. A response alone proves
// little: it may arrive over a connection from before the change, with smaller segments. Until the trial passes, the
// host alternates between the new network and the previous one. If the site responds over the previous one, the entire
// configuration is rolled back.
const (
	drainDelay   = 30 * time.Second // after this, a response cannot have come over the other network
	firstTimeout = time.Minute      // for the site to respond, which it did just before the change
	trialTimeout = 3 * time.Minute  // for each later attempt, and after a restart, when the site may be starting too
)

// trial is a configuration whose network may cut the host off.
type trial struct {
	next, previous *spec.Config
	peers          []netip.AddrPort // other hosts of the site
	since          time.Time        // time when the network in use was applied
	timeout        time.Duration    // of the current attempt
	reverted       bool             // the previous network is in use
	resumed        bool             // the daemon restarted, and either network may be in use
	cause          string           // why the new network failed its verification
}

// TriesNetwork reports whether an unconfirmed network is in use.
func (a *Agent) TriesNetwork() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.trial != nil && !a.trial.reverted
}

// Review advances the trial of a network, and handles missing NICs.
func (a *Agent) Review(ctx context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.trial != nil {
		a.reviewTrial(ctx, a.trial)
	}
	if a.Network != nil && a.applied != nil {
		a.reviewNICs(ctx)
	}
}

// reviewTrial ends the trial of a network, or switches to the other network after a timeout.
func (a *Agent) reviewTrial(ctx context.Context, t *trial) {
	answered := a.lastResponse.Sub(t.since) >= drainDelay
	switch {
	case t.resumed:
		t.resumed = false
		a.setError(a.apply(ctx, t.next))
	case answered && t.reverted:
		a.setError(a.rollBack(ctx))
	case answered && a.verify(ctx, t):
		if err := a.save(lastFile, &committed{Config: *t.next}); err != nil {
			a.setError(err)
			return
		}
		a.Log.Info("network configuration confirmed", "revision", t.next.Revision)
		a.trial = nil
	default:
		a.expire(ctx)
	}
}

// Run enforces the timeouts of trials until ctx ends. A heartbeat over a broken network takes too long for that.
func (a *Agent) Run(ctx context.Context) error {
	for sleep.Aligned(ctx, 2*time.Second) {
		a.mu.Lock()
		a.expire(ctx)
		a.mu.Unlock()
	}
	return nil
}

// expire switches to the other network if the current attempt of a trial has timed out.
func (a *Agent) expire(ctx context.Context) {
	if t := a.trial; t != nil && !t.resumed && time.Since(t.since) >= t.timeout {
		t.reverted, t.since, t.timeout = !t.reverted, time.Now(), trialTimeout
		a.Log.Warn("network not confirmed; trying the other one", "previous", t.reverted, "cause", t.cause)
		a.setError(a.apply(ctx, t.current()))
	}
}

func (a *Agent) verify(ctx context.Context, t *trial) bool {
	if a.Network == nil {
		return true
	}
	err := a.Network.Verify(ctx, t.previous, t.next, t.peers)
	if err != nil {
		t.cause = err.Error()
	}
	return err == nil
}

// current returns the configuration to apply. On the previous network, components keep the new configuration if it is
// valid there; otherwise they would restart every few minutes while the site is down.
func (t *trial) current() *spec.Config {
	if !t.reverted {
		return t.next
	}
	c, previous := *t.next, t.previous
	c.Interfaces, c.DNS, c.Hosts = previous.Interfaces, previous.DNS, previous.Hosts
	c.Network, c.SubnetAddresses = previous.Network, previous.SubnetAddresses
	c.Provisioning, c.PXE, c.Range = previous.Provisioning, previous.PXE, previous.Range
	c.Sysctl = previous.Sysctl
	if c.Validate() != nil {
		return previous
	}
	return &c
}

// rollBack restores the configuration from before the trial. It returns the error to report to the site.
func (a *Agent) rollBack(ctx context.Context) error {
	next, previous, cause := a.trial.next, a.trial.previous, a.trial.cause
	if err := a.save(lastFile, &committed{Config: *previous, Refused: next.Revision, Cause: cause}); err != nil {
		return err
	}
	if err := a.Rename(previous.Hostname); err != nil {
		return err
	}
	a.trial, a.revision, a.refused = nil, previous.Revision, next.Revision
	if err := a.apply(ctx, previous); err != nil {
		return err
	}
	return rollbackError(previous.Hostname, next.Revision, cause)
}

// rolledBack is part of a host's reason after a failed trial. Plans search for it, also in those of earlier releases.
const rolledBack = "was rolled back"

// hasRolledBack reports whether a host has rolled back this revision of its configuration.
func hasRolledBack(h *api.Host, c *spec.Config) bool {
	why := cmp.Or(h.ConfigError, h.Reason)
	return strings.Contains(why, rolledBack) && strings.Contains(why, fmt.Sprintf("configuration %d ", c.Revision))
}

func rollbackError(host string, revision int64, cause string) error {
	next := "check its network settings, or try again with roost host config " + host + " --retry"
	if cause != "" {
		return fmt.Errorf("configuration %d %s: %s; %s", revision, rolledBack, cause, next)
	}
	return fmt.Errorf("configuration %d made the controller unreachable and %s; %s", revision, rolledBack, next)
}

// resume continues a trial that a restart of the daemon or the machine interrupted. The machine boots with the new
// network.
func (a *Agent) resume() {
	stored := &committed{}
	b, err := a.State.Read(lastFile)
	if err == nil {
		err = json.Unmarshal(b, stored)
	}
	if err != nil || stored.Revision != a.revision {
		return // this release cannot use it
	}
	if a.refused = stored.Refused; a.refused != 0 {
		a.setError(rollbackError(stored.Hostname, a.refused, stored.Cause))
	}
	previous, err := load(a.State.Read, previousFile)
	if stored.Revision == 0 && stored.Network != nil && previous == nil && a.Joins {
		// The network from the installation is untested. The machine was discovered with DHCP.
		previous, stored.Trial = new(stored.Config), true
		previous.Network, previous.SubnetAddresses, previous.Interfaces = nil, nil, nil
	}
	if stored.Trial && err == nil && previous != nil {
		a.trial = &trial{
			next: &stored.Config, previous: previous, peers: stored.Peers, since: time.Now(), resumed: true,
			timeout: trialTimeout,
		}
	}
}

// newTrial returns the trial for a change of the network, or nil if the network is unchanged.
func newTrial(next, previous *spec.Config) *trial {
	if previous == nil || next.SameLinks(previous) && !changesNetworkSysctls(previous, next) {
		return nil
	}
	return &trial{next: next, previous: previous, since: time.Now(), timeout: firstTimeout}
}
