package control

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/data"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// merge copies from the site's current store into a restored one everything that a restore must not undo: revocations,
// history, and facts about the machines and their data. It returns the changes that the restore makes.
func (c *Config) merge(
	ctx context.Context, restored, current *store.Store, by store.Actor,
) (changes []api.RestoreChange, err error) {
	active, err := current.Active(ctx)
	if err != nil {
		return nil, err
	}
	err = current.View(ctx, func(now *store.Tx) error {
		history := append(store.Records().Kinds(), "event", "merged", "host-log", "backup")
		if err := restored.Import(ctx, now, history...); err != nil {
			return err
		}
		present := []string{
			"alarm", "lease", "address-ownership", "service", "fence", membershipKind, store.DataBackupKind,
		}
		if err := restored.Replace(ctx, now, present...); err != nil {
			return err
		}
		hosts, err := enroll.Merge(ctx, restored, now)
		if err != nil {
			return err
		}
		releases, err := software.Merge(ctx, restored, now)
		if err != nil {
			return err
		}
		first := c.Self.ID
		_, err = restored.Update(ctx, func(tx *store.Tx) error {
			if active != nil {
				tx.RaiseEpoch(active.Epoch)
			}
			component.Merge(tx, now, quorum.Name)
			changes = slices.Concat(hosts, releases, trust.Merge(tx, now, by), notify.Merge(tx, now))
			service.Merge(tx, now)
			first = cmp.Or(api.OldestController(store.Hosts().Scan(tx)), c.Self).ID
			return nil
		})
		if err != nil {
			return err
		}
		configs := config.New(config.Config{
			Store: restored, Host: first, Initial: c.Config, Log: c.Log, Trial: trialWarnings,
			FormerDefaults: kubernetes.FormerDefaults,
		})
		settings, err := configs.Merge(ctx, now, by)
		changes = append(changes, settings...)
		return err
	})
	sortChanges(changes)
	return changes, err
}

// holdData keeps a site that was restored to a new machine from saving empty items, and from pruning its backups. The
// disks of Ceph may have survived, so a site that had a cluster waits only until its rebuild shows that.
func (c *Config) holdData(tx *store.Tx) error {
	switch site := store.SiteRevisions().Last(tx); {
	case c.placement != nil && c.placement.Revision > 0: // the machine has run the site before
	case site != nil && site.Config.Ceph != nil && store.Placement(tx).Founder == "":
		data.AwaitRebuild(tx)
	default:
		service.AwaitData(tx)
	}
	return nil
}

func sortChanges(changes []api.RestoreChange) {
	order := []string{"operator", "site", "receiver", "host"}
	slices.SortStableFunc(changes, func(a, b api.RestoreChange) int {
		return cmp.Or(slices.Index(order, a.Kind)-slices.Index(order, b.Kind), cmp.Compare(a.Name, b.Name))
	})
}

// reportAccess is for a restore without a current store. It repeats the revocations that this machine has recorded, and
// returns their effect. If there may have been others, it adds everyone who has access.
func (c *Config) reportAccess(
	ctx context.Context, restored *store.Store, r *api.Restoration,
) ([]api.RestoreChange, error) {
	changes, complete, err := c.keepRevocations(ctx, restored, r)
	if err == nil && !complete {
		var returned []api.RestoreChange
		returned, err = c.reportReturned(ctx, restored, r)
		changes = append(changes, returned...)
	}
	sortChanges(changes)
	return changes, err
}

// reportReturned returns the operators and hosts of a restored store, writes them to the audit log, and raises an
// alarm.
func (c *Config) reportReturned(
	ctx context.Context, restored *store.Store, r *api.Restoration,
) (changes []api.RestoreChange, err error) {
	by := store.Actor{Name: r.By}
	_, err = restored.Update(ctx, func(tx *store.Tx) error {
		changes = nil
		var operators, controllers []string
		note := func(kind, name, detail string) {
			changes = append(changes,
				api.RestoreChange{Kind: kind, Name: name, Action: api.RestoreReturns, Detail: detail})
		}
		site := store.Sites().Get(tx, "site")
		for key := range site.Operators {
			name, rights, _ := trust.OperatorOf(site, key)
			role := rights.String()
			detail := "role " + role + ", key " + trust.Show(key)
			note("operator", name, detail)
			tx.Audit(by, "restore operator", "operator/"+name, detail)
			operators = append(operators, name+" ("+role+")")
		}
		for _, h := range store.Hosts().Scan(tx) {
			if h.Phase == api.Discovered || h.ID == c.Self.ID {
				continue
			}
			note("host", h.Name, string(h.Personality))
			if h.Personality.RunsControlPlane() {
				tx.Audit(by, "restore controller", "host/"+h.ID, "name "+h.Name)
				controllers = append(controllers, h.Name)
			}
		}
		slices.Sort(operators)
		text := "restored from the backup of " + r.From.Format("2006-01-02 15:04 MST") + "; access again for " +
			strings.Join(slices.Concat(operators, controllers), ", ") + " and all hosts of that time"
		for _, a := range store.Alarms().Scan(tx) {
			if a.Kind == restoredAlarm { // raise it again, even if the last one was acknowledged
				fault.Discard(tx, a.ID)
			}
		}
		tx.Reconcile("restore", "site", []api.Condition{fault.NewCondition(restoredAlarm, "site", nil, text)})
		return nil
	})
	return changes, err
}

const restoredAlarm = "access-restored"
