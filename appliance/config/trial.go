package config

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	"roost/appliance/spec"
)

// A configuration that changes the network is on trial until the site answers under it and [Network.Verify] passes.
// Otherwise a wrong address, gateway or MTU would cut the host off for good, and somebody would have to drive there.
// Answers alone prove little: they may arrive over a connection from before the change, with its smaller segments.
// Until the trial passes, the host alternates between the new network and the former one. If the site answers under the
// former, the whole configuration is refused.
const (
	settle  = 30 * time.Second // until an answer of the site cannot have come over the former network
	timeout = 3 * time.Minute  // for the site to answer, under each of the two networks
)

// trial is a configuration whose network may cut the host off.
type trial struct {
	next, former *spec.Config
	peers        []netip.AddrPort // other hosts of the site
	since        time.Time        // when the network in use was applied
	aside        bool             // the former network is in use
	resumed      bool             // the daemon may have ended before it applied the new one, or with the former in use
	cause        string           // why the new network failed its verification
}

// Review advances the trial of a network, and handles missing NICs.
func (a *Agent) Review(ctx context.Context) {
	if a.trial != nil {
		a.reviewTrial(ctx, a.trial)
	}
	if a.Network != nil && a.applied != nil {
		a.reviewNICs(ctx)
	}
}

// reviewTrial ends the trial of a network, or changes to the other one when it has not passed in time.
func (a *Agent) reviewTrial(ctx context.Context, t *trial) {
	answered := a.heard.Sub(t.since) >= settle
	switch {
	case t.resumed:
		t.resumed = false
		a.note(a.apply(ctx, t.next))
	case answered && t.aside:
		a.note(a.refuse(ctx))
	case answered && a.verify(ctx, t):
		if err := a.keep(lastFile, &last{Config: *t.next}); err != nil {
			a.note(err)
			return
		}
		a.Log.Info("network configuration confirmed", "revision", t.next.Revision)
		a.trial = nil
	case time.Since(t.since) >= timeout:
		t.aside, t.since = !t.aside, time.Now()
		a.Log.Warn("the network is not confirmed; trying the other one", "former", t.aside, "cause", t.cause)
		a.note(a.apply(ctx, t.current()))
	}
}

func (a *Agent) verify(ctx context.Context, t *trial) bool {
	if a.Network == nil {
		return true
	}
	err := a.Network.Verify(ctx, t.former, t.next, t.peers)
	if err != nil {
		t.cause = err.Error()
	}
	return err == nil
}

// current returns the configuration to run with. Under the former network the components stay as the new configuration
// has them, if they can: they would restart every few minutes while the site is down.
func (t *trial) current() *spec.Config {
	if !t.aside {
		return t.next
	}
	c, former := *t.next, t.former
	c.Interfaces, c.DNS, c.Hosts = former.Interfaces, former.DNS, former.Hosts
	c.Provisioning, c.PXE, c.Range = former.Provisioning, former.PXE, former.Range
	if c.Validate() != nil {
		return former
	}
	return &c
}

// refuse returns to the configuration before the one on trial. Its error is what the site is to hear.
func (a *Agent) refuse(ctx context.Context) error {
	next, former, cause := a.trial.next, a.trial.former, a.trial.cause
	if err := a.keep(lastFile, &last{Config: *former, Refused: next.Revision, Cause: cause}); err != nil {
		return err
	}
	if err := a.Rename(former.Hostname); err != nil {
		return err
	}
	a.trial, a.revision, a.refused = nil, former.Revision, next.Revision
	if err := a.apply(ctx, former); err != nil {
		return err
	}
	return cutOff(next.Revision, cause)
}

// rolledBack is in the reason of a host after a trial has failed.
const rolledBack = "was rolled back"

func cutOff(revision int64, cause string) error {
	if cause != "" {
		return fmt.Errorf("configuration %d %s: %s; check its interfaces", revision, rolledBack, cause)
	}
	return fmt.Errorf("configuration %d made the controller unreachable and %s; check its interfaces",
		revision, rolledBack)
}

// resume continues a trial that a restart of the daemon or the machine interrupted. The machine boots with the new
// network.
func (a *Agent) resume() {
	kept := &last{}
	b, err := a.State.Read(lastFile)
	if err == nil {
		err = json.Unmarshal(b, kept)
	}
	if err != nil || kept.Revision != a.revision {
		return // this release cannot use it
	}
	if a.refused = kept.Refused; a.refused != 0 {
		a.note(cutOff(a.refused, kept.Cause))
	}
	if former, err := usable(a.State.Read, formerFile); kept.Trial && err == nil && former != nil {
		a.trial = &trial{next: &kept.Config, former: former, peers: kept.Peers, since: time.Now(), resumed: true}
	}
}

// newTrial returns the trial of a configuration whose network differs from that of the one before; nil where it is the
// same.
func newTrial(next, former *spec.Config) *trial {
	if former == nil || reflect.DeepEqual(next.Interfaces, former.Interfaces) {
		return nil
	}
	return &trial{next: next, former: former, since: time.Now()}
}
