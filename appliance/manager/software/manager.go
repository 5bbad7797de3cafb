// Package software rolls releases out to the hosts of a site, and drives the update engine on each host.
//
// On the controller, [Manager] turns an operator's request into a target release for one host after another: workers
// first and controllers last, so that the site's API stays available as long as possible. The manager never connects
// to a host. It writes targets to the store, reads the status that hosts report, and computes the next targets in
// [step], a pure function of both. A controller that restarts, for example to update itself, resumes from the records.
//
// Hosts with Ceph go one at a time. A release declares the series of its components: one that the stored data cannot
// change to is refused, and a newer one puts the controllers first.
//
// A host starts only if its expected duration fits into the site's update window, and then finishes. Canaries go
// first, and the others wait for their soak. Both are inputs of [step], and the soak is in the update's record, so it
// survives a handover. [Manager.Stage] makes hosts download a release ahead of its update.
//
// An undo is an update whose hosts roll back to the release in their other slot, see [Manager.Undo].
//
// Alarms can defer a host to the end or block the rollout. Package hold decides that, and the update's reason reports
// it.
//
// Promises: at most one update is running or paused. If a host fails, the update is paused, the evidence is recorded,
// and no further host starts; healthy hosts are not rolled back. The cost of [Manager.Ensure] does not grow with the
// number of past updates.
//
// Releases are records in the store, and every controller has a copy of each. [Manager.Pushed] records a pushed
// release, and [Mirror] reconciles each controller's depot with the records. A push completes when a second controller
// has the release.
//
// Rejected: a plan that is computed once and then executed, because hosts join, leave and fail during a rollout;
// automatic retries of a failed host, because the engine has already retried what can succeed, and a failed gate needs
// an operator.
package software

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/hold"
	"roost/appliance/store"
	"roost/images"
)

// Depot is the site's depot.
type Depot interface {
	Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error)
	Releases(ctx context.Context) ([]api.Release, error)
}

// Config configures a [Manager]. Store and Depot are required.
type Config struct {
	Store *store.Store
	Depot Depot         // this controller's depot
	Site  Depot         // releases that can be selected, see [Mirror.Release]; defaults to Depot
	Limit time.Duration // how long a host may make no progress; 1 h when zero
	// Now is the clock for Limit; it must not jump. The default is time.Now.
	Now func() time.Time
	Log *slog.Logger

	// Keys are the release keys of this controller's image.
	Keys []*ecdsa.PublicKey

	// Safeguard backs up the site before an update; an error prevents the update. It may be nil.
	Safeguard func(context.Context) error
	// Backup replaces Safeguard before a step without return, for which an earlier backup is not enough. It may be nil.
	Backup func(context.Context) error

	// CloudChanges lists the resources of OpenStack that were created or deleted since the snapshot of its databases.
	// It may be nil.
	CloudChanges func(context.Context) ([]api.CloudChange, error)

	// Controllers returns the state of the site's controllers; it is nil on a single-controller site. Handover makes
	// another controller active.
	Controllers func(context.Context) Controllers
	Handover    func(ctx context.Context, host string) error

	// Peers reaches the other controllers, one of which must replicate a release before its push completes. It may be
	// nil.
	Peers *Peers

	// ReleaseLock is held while releases are selected or deleted, so that a selected release is not deleted. Other
	// managers that select releases share it. It may be nil.
	ReleaseLock sync.Locker
}

// Manager rolls releases out to hosts.
type Manager struct {
	config Config

	mu       sync.Mutex              // guards the fields below
	progress map[string]progressMark // progress by host ID
	prune    time.Time               // next time to prune the depot, by Now
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Limit == 0 {
		config.Limit = time.Hour
	}
	if config.Site == nil {
		config.Site = config.Depot
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.ReleaseLock == nil {
		config.ReleaseLock = &sync.Mutex{}
	}
	return &Manager{config: config, progress: map[string]progressMark{}}
}

// Ensure advances the running update based on the hosts' reports, and hands the site over before a restart. It does
// neither while the site is shutting down.
func (m *Manager) Ensure(ctx context.Context) error {
	if err := m.switchOver(ctx); err != nil {
		return err
	}
	busy := false
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		busy = current(tx) != nil && tx.Shutdown() == nil
		return nil
	})
	if err != nil || !busy {
		return err
	}
	controllers := m.controllers(ctx)
	var successor string
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		successor = ""
		update := current(tx)
		if update == nil {
			return nil
		}
		site := readSite(tx, update)
		site.controllers = controllers
		var next *api.Update
		var targets []target
		next, targets, successor = step(update, site, m.overdue(tx.Now()))
		m.assign(tx, next, targets, disrupts(next) || site.stopsCeph)
		if !reflect.DeepEqual(next, update) {
			store.Updates().Put(tx, next)
			m.record(tx, update, next)
		}
		return nil
	})
	if err == nil && successor != "" {
		return m.config.Handover(ctx, successor)
	}
	return err
}

func (m *Manager) controllers(ctx context.Context) Controllers {
	if m.config.Controllers == nil {
		return Controllers{}
	}
	return m.config.Controllers(ctx)
}

// readSite reads the state that an update depends on. It ignores the alarms that the update overrides.
func readSite(tx *store.Tx, u *api.Update) siteState {
	all := store.Hosts().Scan(tx)
	despite := u.Despite
	if u.Undoes != "" { // this alarm keeps a suspect release from spreading, and an undo removes that release
		despite = append(slices.Clip(despite), "service-group-start-failed")
	}
	hosts := make(map[string]*api.Host, len(all))
	for _, h := range all {
		hosts[h.ID] = h
	}
	p := store.Placement(tx)
	stops := stopsCeph(u, p, hosts)
	if stops {
		despite = slices.Concat(despite, stoppedCephAlarms())
	}
	for _, hu := range u.Hosts {
		if h := hosts[hu.Host]; h != nil && (u.Undoes != "" && hu.State == waiting && onlyCloudFails(h) ||
			stops && onlyFails(h, images.Ceph)) {
			available := *h
			hosts[h.ID] = &available
			available.Availability = api.Available
		}
	}
	alarms := store.Alarms().Scan(tx)
	site := siteState{
		hosts: hosts, holds: hold.Of(alarms, all, despite), alarms: alarms,
		databases: p.Databases, stopsCeph: stops, now: tx.Now(),
	}
	if last := store.SiteRevisions().Last(tx); last != nil {
		site.window, site.windowError = last.Config.UpdateSchedule()
		site.rate, _ = last.Config.UpdateRate() // an invalid rate limits nothing
	}
	return site
}

// assign writes the targets of hosts into the store. With disrupt, hosts restart even if data becomes unavailable.
func (m *Manager) assign(tx *store.Tx, update *api.Update, targets []target, disrupt bool) {
	for _, next := range targets {
		h := store.Hosts().Get(tx, next.host)
		if h == nil {
			continue
		}
		t := released(h, update)
		switch {
		case next.update && update.Undoes != "":
			t.Rollback = cmp.Or(h.Software.Rollback, tx.NextID())
			t.Attempt = tx.NextID()
		case next.update:
			release := update.Release
			t.Wanted = &release
			t.Force = update.Force
			t.Attempt = tx.NextID()
			t.ChangeRecipe = update.ChangeRecipe && otherRecipe(h, &release)
			t.RestartForLoader = changesLoader(update, h)
			t.KeepState = slices.ContainsFunc(update.Hosts, func(hu api.HostUpdate) bool {
				return hu.Host == h.ID && hu.Canary
			})
			if t.Stage != nil && t.Stage.Release != release.Digest {
				t.Stage = nil
			}
		}
		store.SetTarget(tx, h.ID, t)
	}
	for _, hu := range update.Hosts { // an override also applies to hosts that have already started
		if hu.State != running || !disrupt {
			continue
		}
		h := store.Hosts().Get(tx, hu.Host)
		if h == nil || h.Software.Disrupt {
			continue
		}
		if s := h.Software; s.Wanted != nil || s.Rollback != "" || s.Phase.RollingBack() {
			h.Software.Disrupt = true
			store.SetTarget(tx, h.ID, h.Software.Target)
		}
	}
}

// withdrawn returns the target of a host that keeps its current release.
func withdrawn(h *api.Host) api.Target {
	t := h.Software.Target
	t.Wanted = nil
	t.Force = false
	t.ChangeRecipe = false
	t.Attempt = ""
	t.RestartForLoader = false
	return t
}

// released is like withdrawn, and also withdraws the rollback that an undo has requested.
func released(h *api.Host, u *api.Update) api.Target {
	t := withdrawn(h)
	if u.Undoes != "" {
		t.Rollback = ""
	}
	return t
}

// record audits a change of an update's state. Once all hosts of its recipe run the release, it becomes the release
// for new machines, unless those install another recipe that hosts of the site still run.
func (m *Manager) record(tx *store.Tx, before, after *api.Update) {
	if before.State == after.State && before.PausedBy == after.PausedBy {
		return
	}
	tx.Audit(store.Actor{Name: "manager/software"}, "update is "+string(after.State), "update/"+after.ID, after.Reason)
	if after.State != api.Done || len(after.Only) > 0 || !allDone(after) || currentIsLeftOut(tx, after) {
		return
	}
	site := store.Sites().Get(tx, "site")
	stored := store.Releases().Get(tx, string(after.Release.Digest)) != nil
	if after.Undoes == "" || stored && site != nil && site.Current == after.Undone.Release {
		store.SetCurrent(tx, after.Release.Digest)
	}
}

// current returns the running or paused update, or nil. It can only be the newest, because none starts before the
// others are done. Callers must not change it, see [store.Table.Last].
func current(tx *store.Tx) *api.Update {
	if u := store.Updates().Last(tx); u != nil && u.State != api.Done {
		return u
	}
	return nil
}
