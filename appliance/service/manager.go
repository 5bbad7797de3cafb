// Package service decides which hosts run the control planes of the site's components.
//
// [Manager] runs on the active controller and is the only writer of the placement. Pure functions choose each change
// from the placement and the hosts' reports, so an interrupted change is simply chosen again. [Agent] stores the
// placement on each host, where the components read it.
//
// Promises: one change is made at a time; only one host may ever create the Ceph cluster; no role is placed on a second
// host before all hosts have committed a release that supports placements.
package service

import (
	"context"
	"log/slog"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	Host  string // ID of this controller
	// Site returns the site's configuration of components.
	Site func(*store.Tx) *spec.Config
	Log  *slog.Logger
}

// Manager reconciles the placement.
type Manager struct{ config Config }

// New returns a manager.
func New(config Config) *Manager { return &Manager{config: config} }

// Ensure makes the next change of the placement, if one is due.
func (m *Manager) Ensure(ctx context.Context) error {
	due := false
	reconcile := func(tx *store.Tx) error {
		next := store.Placement(tx).Clone()
		change := step(next, m.facts(tx))
		if due = change != ""; !due {
			return nil
		}
		store.Placements().Put(tx, next)
		if change != newActive {
			tx.Audit(store.Actor{Name: "manager/service"}, "change placement", "placement/site", change)
		}
		return nil
	}
	if err := m.config.Store.View(ctx, reconcile); err != nil || !due {
		return err
	}
	_, err := m.config.Store.Update(ctx, reconcile)
	return err
}

func (m *Manager) facts(tx *store.Tx) *facts {
	f := &facts{
		now: tx.Now(), active: m.config.Host, config: m.config.Site(tx), hosts: store.Hosts().Scan(tx),
		votes: store.Votes().Scan(tx), configs: map[string]*spec.Config{},
	}
	for _, v := range f.votes {
		f.configs[v.Host] = store.Configs().Peek(tx, v.Host)
	}
	f.configs[f.active] = store.Configs().Peek(tx, f.active)
	return f
}
