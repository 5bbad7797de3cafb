package config

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Files keeps small files through power loss; *durable.Dir is one.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// Agent commits the configuration that the site wants of this host, tries its network out, and applies it. The last
// committed one is kept for the next boot, and the one before it for a release that cannot use the last.
type Agent struct {
	State   Files                                     // keeps the configurations
	Rename  func(hostname string) error               // changes the name in the host's identity
	Changed func(context.Context, *spec.Config) error // applies a configuration to the running machine
	Network Network                                   // nil: an answer of the site confirms a network
	// Settle takes the conditions that raise alarms; it is called only if there is a Network.
	Settle func(source string, wrong []api.Condition)
	Host   string // id
	Log    *slog.Logger

	revision int64     // of the configuration in use
	fault    error     // why the newest one is not in use, or not in full
	refused  int64     // revision of the one that made the site unreachable
	trial    *trial    // of a network; nil when it is known to reach the site
	heard    time.Time // from the site

	applied  *spec.Config // last, before any fallback
	since    time.Time    // when that was, or when the daemon started
	fallback *spec.Config // that is in use instead, because a NIC is missing; nil: none
}

// Load reads which configuration this host has. The site sends its own when that is another.
func (a *Agent) Load() {
	c, err := Committed(a.State.Read)
	if err == nil && c == nil {
		err = errors.New("this host has no configuration yet")
	}
	a.note(err)
	if c != nil {
		a.revision, a.applied, a.since = c.Revision, c, time.Now()
		a.resume()
	}
}

// note keeps what is wrong with the newest configuration, nil when nothing is. The site shows it as the host's reason.
// The daemon does not end for it: it would meet the same configuration at its next start.
func (a *Agent) note(err error) {
	if err != nil && (a.fault == nil || a.fault.Error() != err.Error()) {
		a.Log.Error("cannot use a configuration", "error", err)
	}
	a.fault = err
}

// Report tells which configuration is in use, and what is wrong with the newest.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	r.Config = a.revision
	if a.fault != nil {
		r.ConfigError = a.fault.Error()
		r.AddReason(r.ConfigError)
	}
	return nil
}

// Apply takes another configuration. One that cannot be used changes nothing: the host keeps the one that it has, and
// the site is told.
func (a *Agent) Apply(ctx context.Context, orders *api.Orders) error {
	a.heard = time.Now()
	next := orders.Config
	if next == nil || a.refused != 0 && next.Revision == a.refused { // the site knows why it was refused
		return nil
	}
	err := next.Validate()
	if err == nil {
		err = a.commit(ctx, next)
	} else {
		err = fmt.Errorf("cannot use configuration %d: %w; the one before it stays", next.Revision, err)
	}
	a.note(err)
	return nil
}

// commit keeps a configuration for the next boot and applies it now.
func (a *Agent) commit(ctx context.Context, next *spec.Config) error {
	former, err := usable(a.State.Read, lastFile)
	if a.trial != nil {
		former = a.trial.former // the one between was not seen to reach the site
	}
	if err == nil && former != nil {
		if err := a.keep(formerFile, former); err != nil {
			return err
		}
	}
	t := newTrial(next, former)
	record := &last{Config: *next, Trial: t != nil}
	if t != nil && a.Network != nil {
		t.peers = a.Network.Peers(ctx) // while the former network still works
		record.Peers = t.peers
	}
	if err := a.keep(lastFile, record); err != nil {
		return err
	}
	if err := a.Rename(next.Hostname); err != nil {
		return err
	}
	a.revision, a.refused, a.trial = next.Revision, 0, t
	a.Log.Info("configuration committed", "revision", next.Revision)
	return a.apply(ctx, next)
}

// apply makes the running machine use a configuration.
func (a *Agent) apply(ctx context.Context, c *spec.Config) error {
	if a.Changed == nil {
		return nil
	}
	nics, before := a.nics(), a.applied
	a.applied, a.since = c, time.Now()
	if a.fallback != nil {
		a.fallback = withFallback(c, nics)
	}
	effective := cmp.Or(a.fallback, c)
	original, err := a.recordMTUs(before, effective, nics)
	if err = errors.Join(err, a.Changed(ctx, effective)); err == nil {
		err = a.restoreMTUs(original, effective, nics)
	}
	if err != nil {
		return fmt.Errorf("configuration %d takes effect at the next boot: %w", c.Revision, err)
	}
	return nil
}

func (a *Agent) keep(name string, c any) error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err == nil {
		err = a.State.Write(name, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot commit configuration: %w", err)
	}
	return nil
}
