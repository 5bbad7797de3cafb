package control

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/service"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/durable"
)

const (
	replacedFile = "replaced" // frozen: it exists in the control plane's directory while the admission retires its CA

	// linkWait is how long backups wait for the hub after a start. One attempt is not enough, because a host that was
	// replaced shares its address with another.
	linkWait = 5 * time.Minute
)

// Replaced reports whether another machine has replaced the controller below root.
func Replaced(root string) bool {
	return linux.Exists(filepath.Join(root, linux.ControlDir, replacedFile))
}

func (c *core) isReplaced(tx *store.Tx) bool {
	return memberships().Peek(tx, membershipKind).Retires(c.config.Authority.Fingerprint())
}

// checkBackups returns an error while another machine uses the site's backup targets, or may do so.
func (c *Control) checkBackups(tx *store.Tx) error {
	switch r := memberships().Peek(tx, membershipKind); {
	case c.isReplaced(tx):
		return api.Conflict.Errorf("cannot use the backups: another machine has replaced this host")
	case r != nil && !r.Offline && c.hub.isAwaited():
		return api.Conflict.Errorf("cannot use the backups: the controller has just started, and has not reached its " +
			"hub; try again in 5 minutes")
	}
	return nil
}

// maySendBackup reports whether a backup of the site may leave the controller, where it could displace a better one.
func (c *Control) maySendBackup(ctx context.Context) (may bool) {
	err := c.store.View(ctx, func(tx *store.Tx) error {
		may = !store.AwaitsData(tx)
		return c.checkBackups(tx)
	})
	return may && err == nil
}

func (c *Control) sendBackup(ctx context.Context) {
	if c.maySendBackup(ctx) {
		c.backups.Send(ctx)
	}
}

// origin describes this controller for a backup.
func (c *Config) origin(tx *store.Tx) *backup.Origin {
	hosts := slices.DeleteFunc(slices.Clone(store.Hosts().Scan(tx)), func(h *api.Host) bool {
		return h.Phase == api.Discovered
	})
	own := slices.IndexFunc(hosts, func(h *api.Host) bool { return len(hosts) == 1 || h.ID == c.Authority.Host() })
	if own < 0 {
		return &backup.Origin{Hosts: len(hosts)}
	}
	h := hosts[own]
	o := &backup.Origin{
		Hosts: len(hosts), URL: trust.ControllerURL(tx, h.ID), BootMAC: h.BootMAC,
		Personality: h.Personality, Config: store.Configs().Peek(tx, h.ID), Release: h.Software.Running,
		Disk: h.Disk, Authority: c.Authority.Fingerprint(), Retired: trust.Retired(tx),
	}
	if o.Hosts == 1 {
		o.Data = store.DataBackupSummary(tx)
		o.CephGeneration = store.Placement(tx).Generation
	}
	if h.Software.Trial && h.Software.Fallback != nil {
		o.Release = h.Software.Fallback
	}
	if i := store.Inventories().Peek(tx, h.ID); i != nil {
		o.Hardware = api.Inventory{System: i.System, Disks: i.Disks, NICs: i.NICs}
	}
	return o
}

// takeOver completes the restored store of a spare.
func (c *Config) takeOver(tx *store.Tx) error {
	config.Replace(tx, c.Self.ID, c.Config)
	if c.placement == nil || c.placement.Revision == 0 { // its first start
		service.AwaitData(tx)
	}
	return nil
}

// ensureReplacement keeps the hub's backup fit for a replacement, and reports when this controller was replaced.
func (c *Control) ensureReplacement(ctx context.Context) error {
	var replaced, changed bool
	step := func(tx *store.Tx) error {
		var conditions []api.Condition
		replaced = c.isReplaced(tx)
		if replaced {
			conditions = append(conditions, fault.NewCondition("site-replaced", "site", nil,
				"another machine has replaced host "+c.config.Self.Name+"; its workloads and backups are stopped"))
		}
		tx.Reconcile("replacement", "site", conditions)
		c.requestHubBackup(tx, replaced)
		changed = tx.Changed()
		return nil
	}
	err := c.store.View(ctx, step)
	if err == nil {
		err = c.markReplaced(replaced)
	}
	if err == nil && changed {
		_, err = c.store.Update(ctx, step)
	}
	return err
}

func (c *Control) markReplaced(replaced bool) error {
	if path := filepath.Join(c.config.Dir, replacedFile); linux.Exists(path) == replaced {
		return nil
	} else if !replaced {
		return os.Remove(path)
	}
	c.writingDir.Lock()
	defer c.writingDir.Unlock()
	dir, err := durable.Open(c.config.Dir, 0o600)
	if err != nil {
		return err
	}
	return dir.Write(replacedFile, nil)
}

// requestHubBackup makes an upload due when the only host has another configuration, release or backup of data.
func (c *Control) requestHubBackup(tx *store.Tx, replaced bool) {
	r := memberships().Get(tx, membershipKind)
	if r == nil {
		return
	}
	o := c.config.origin(tx)
	state := ""
	if o.Hosts == 1 && o.Config != nil && o.Release != nil {
		state = fmt.Sprintln(o.Config.Revision, o.Release.Digest, replaced)
	}
	if o.Data != nil {
		state += fmt.Sprint(o.Data.Complete.Unix())
	}
	if state != r.BackupState {
		r.BackupState = state
		r.BackupDue++
		memberships().PutAs(tx, membershipKind, r)
	}
}
