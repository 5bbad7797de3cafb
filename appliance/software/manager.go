// Package software rolls releases over the hosts of a site, and drives the update engine on a host.
//
// On the controller, [Manager] turns an operator's request into a target release for one host after another: workers
// first, the controller last, so that the site's API stays available as long as possible. The manager never connects
// to a host. It writes the target into the store, reads the status that the host reports, and decides the next targets
// in [step], a pure function of both. A controller that restarts, for example to update itself, continues from the
// records.
//
// Alarms say which hosts begin last, and when none may begin: package hold decides, and the update's reason says so.
//
// Promises: at most one update is running or paused. If a host fails, the update is paused, the evidence is recorded,
// and no further host starts; healthy hosts are not rolled back. The cost of [Manager.Ensure] does not grow with the
// number of past updates.
//
// The site's releases are records, and each controller has them all: [Manager.Arrived] records what was pushed, and
// [Mirror] keeps the depot of each controller as the records want it. A push is done when a second controller has the
// release.
//
// Rejected: a plan that is computed once and then executed, because hosts join, leave and fail meanwhile; automatic
// retries of a failed host, because the engine has already retried what can succeed, and a failed gate needs an
// operator.
package software

import (
	"context"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/hold"
	"roost/appliance/store"
	"roost/images"
)

// Depot is the site's depot.
type Depot interface {
	Release(ctx context.Context, digest images.Digest) (*api.Release, *images.Needs, error)
	Releases(ctx context.Context) ([]api.Release, error)
}

// Config of a manager. Store and Depot are required.
type Config struct {
	Store *store.Store
	Depot Depot         // of this controller
	Site  Depot         // the releases that can be chosen, see [Mirror.Release]; nil: those of Depot
	Limit time.Duration // that one host may go without progress; 1 h when zero
	// Now measures how long a host takes, so it must not jump. nil: time.Now, whose differences are monotonic.
	Now func() time.Time
	Log *slog.Logger

	// Safeguard backs the site up before an update starts; an error keeps it from starting. Nil: there is no backup.
	Safeguard func(context.Context) error

	// Controllers says how the site's controllers are; nil: there is one. Handover makes another one the active one.
	Controllers func(context.Context) Controllers
	Handover    func(ctx context.Context, host string) error

	// Peers are the other controllers, of which one must have a release before its push is done. Nil: there are none.
	Peers *Peers

	// Choosing is held while a release is selected and while releases are deleted, so that a selected release is not
	// deleted. Others that select releases hold it, too; nil: there are none.
	Choosing sync.Locker
}

// Manager rolls releases over hosts.
type Manager struct {
	config Config

	mu    sync.Mutex           // guards the fields below
	began map[string]beginning // by host id
	prune time.Time            // next time to prune the depot, by Now
}

// New makes a manager.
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
	if config.Choosing == nil {
		config.Choosing = &sync.Mutex{}
	}
	return &Manager{config: config, began: map[string]beginning{}}
}

// Ensure advances the running update based on the hosts' reports.
func (m *Manager) Ensure(ctx context.Context) error {
	busy := false
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		busy = current(tx) != nil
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
		site := look(tx, update.Despite)
		site.controllers = controllers
		var next *api.Update
		var targets []target
		next, targets, successor = step(update, site, m.overdue(tx.Now()))
		m.assign(tx, next, targets)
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

// look reads what an update depends on. Alarms of the kinds in despite count for nothing.
func look(tx *store.Tx, despite []string) surroundings {
	all := store.Hosts().Scan(tx)
	hosts := make(map[string]*api.Host, len(all))
	for _, h := range all {
		hosts[h.ID] = h
	}
	return surroundings{hosts: hosts, holds: hold.Of(store.Alarms().Scan(tx), all, despite), now: tx.Now()}
}

// assign writes the targets of hosts into the store.
func (m *Manager) assign(tx *store.Tx, update *api.Update, targets []target) {
	for _, next := range targets {
		h := store.Hosts().Get(tx, next.host)
		if h == nil {
			continue
		}
		t := withdrawn(h)
		if next.update {
			release := update.Release
			t.Wanted, t.Force, t.Attempt = &release, update.Force, tx.NextID()
			t.ChangeRecipe = update.ChangeRecipe && otherRecipe(h, &release)
		}
		store.SetTarget(tx, h.ID, t)
	}
}

// withdrawn returns the target of a host that keeps its current release.
func withdrawn(h *api.Host) api.Target {
	t := h.Software.Target
	t.Wanted, t.Force, t.ChangeRecipe, t.Attempt = nil, false, false, ""
	return t
}

// record logs a change of an update's state. Once all hosts of its recipe run the release, new machines install it,
// too, unless they get another recipe that hosts of the site still run.
func (m *Manager) record(tx *store.Tx, before, after *api.Update) {
	if before.State == after.State && before.PausedBy == after.PausedBy {
		return
	}
	tx.Audit(store.Actor{Name: "manager/software"}, "update is "+string(after.State), "update/"+after.ID, after.Reason)
	if after.State == api.Done && len(after.Only) == 0 && everywhere(after) && !currentIsLeftOut(tx, after) {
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
