package config

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"roost/appliance/spec"
)

// A configuration that changes the network is on trial until the site answers under it. Otherwise a wrong address,
// gateway or MTU would cut the host off for good, and somebody would have to drive there. While the site is silent, the
// host alternates between the new network and the former one. If the site answers under the former, the whole
// configuration is refused.
const (
	settle  = 30 * time.Second // until an answer of the site cannot have come over the former network
	timeout = 3 * time.Minute  // for the site to answer, under each of the two networks
)

// trial is a configuration whose network may cut the host off.
type trial struct {
	next, former *spec.Config
	since        time.Time // when the network in use was applied
	aside        bool      // the former network is in use
}

// Review ends the trial of a network, or changes to the other one when the site has been silent for too long.
func (a *Agent) Review(ctx context.Context) {
	t := a.trial
	if t == nil {
		return
	}
	settled := a.heard.Sub(t.since) >= settle
	switch {
	case settled && t.aside:
		a.note(a.refuse(ctx))
	case settled:
		if err := a.keep(lastFile, &last{Config: *t.next}); err != nil {
			a.note(err)
			return
		}
		a.trial = nil
	case min(time.Since(t.since), time.Since(a.heard)) >= timeout:
		t.aside, t.since = !t.aside, time.Now()
		c := *t.next
		if t.aside {
			c.Interfaces = t.former.Interfaces
		}
		a.Log.Warn("the site is silent since the network changed; trying the other one", "former", t.aside)
		a.note(a.apply(ctx, &c))
	}
}

// refuse returns to the configuration before the one on trial. Its error is what the site is to hear.
func (a *Agent) refuse(ctx context.Context) error {
	next, former := a.trial.next, a.trial.former
	if err := a.keep(lastFile, &last{Config: *former, Refused: next.Revision}); err != nil {
		return err
	}
	if err := a.Rename(former.Hostname); err != nil {
		return err
	}
	a.trial, a.revision, a.refused = nil, former.Revision, next.Revision
	if err := a.apply(ctx, former); err != nil {
		return err
	}
	return cutOff(next.Revision)
}

func cutOff(revision int64) error {
	return fmt.Errorf("configuration %d made the controller unreachable and was rolled back; check its interfaces", revision)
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
		a.note(cutOff(a.refused))
	}
	if former, err := usable(a.State.Read, formerFile); kept.Trial && err == nil && former != nil {
		a.trial = &trial{next: &kept.Config, former: former, since: time.Now()}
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
