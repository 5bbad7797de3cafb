package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/manager/config"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/durable"
)

// revocationsFile is in the control plane's directory, beside the store. It outlasts the loss of that.
const revocationsFile = "revocations.json"

// revocations is what an automatic restore must not undo. Like the store, it has private keys.
type revocations struct {
	Schema   int   `json:"schema"`   // 1
	Revision int64 `json:"revision"` // revision of the store, when the other fields last changed
	// The site had no other controller, which could have removed someone while this one was down.
	Alone bool `json:"alone,omitempty"`

	Roster      trust.Roster         `json:"roster"`
	Hosts       enroll.Removals      `json:"hosts,omitempty"`
	Access      config.Access        `json:"access"`
	Membership  *fleet.Record        `json:"membership,omitempty"` // record without its tasks; nil outside a fleet
	ReleaseKeys software.RevokedKeys `json:"releaseKeys,omitempty"`
}

// watchRevocations returns the loop that keeps revocationsFile current. It rewrites the file at each start, because
// release 0.4 may have run meanwhile.
func (c *Control) watchRevocations() loop {
	var saved *revocations
	return loop{
		name: "revocations", pause: 100 * time.Millisecond, every: time.Minute,
		watches: []string{
			"site", "operator", enroll.RemovalKind, "vote", "siteconfig", "config", "signing-key", membershipKind,
			trust.CertificateKind, config.MigrationKind,
		},
		reconcile: func(ctx context.Context) (err error) {
			c.writingDir.Lock() // also protects saved, and keeps an older view from replacing a newer one
			defer c.writingDir.Unlock()
			saved, err = c.saveRevocations(ctx, saved)
			return err
		},
	}
}

// saveRevocations writes the file unless it has the content saved, which may be nil. It returns what the file has.
func (c *Control) saveRevocations(ctx context.Context, saved *revocations) (*revocations, error) {
	var next revocations
	var revision int64
	err := c.store.View(ctx, func(tx *store.Tx) error {
		revision = tx.Revision()
		next = revocations{
			Schema: 1, Roster: trust.ReadRoster(tx), Hosts: enroll.ReadRemovals(tx),
			Access: c.configs.ReadAccess(tx), ReleaseKeys: software.ReadRevokedKeys(tx),
			Membership: memberships().Get(tx, membershipKind),
		}
		if next.Membership != nil {
			next.Membership.Update = nil
			next.Membership.Configure = nil
		}
		next.Alone = !slices.ContainsFunc(store.Hosts().Scan(tx), func(h *api.Host) bool {
			return h.ID != c.config.hostID() && h.Phase != api.Discovered && h.Personality.RunsControlPlane()
		})
		return nil
	})
	if err != nil {
		return saved, err
	}
	if saved != nil {
		next.Revision = saved.Revision
		if reflect.DeepEqual(saved, &next) {
			return saved, nil
		}
	}
	next.Revision = revision
	if err := c.config.writeRevocations(&next); err != nil {
		return nil, fmt.Errorf("cannot write %s: %w", revocationsFile, err)
	}
	return &next, nil
}

// writeRevocations replaces the file. If that fails, as on a full disk, it removes the file: a restore must not take an
// outdated one for complete.
func (c *Config) writeRevocations(r *revocations) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	dir, err := durable.Open(c.Dir, 0o600)
	if err == nil {
		err = dir.Write(revocationsFile, append(text, '\n'))
	}
	if err == nil {
		return nil
	}
	if failure := os.Remove(filepath.Join(c.Dir, revocationsFile)); !errors.Is(failure, fs.ErrNotExist) {
		return errors.Join(err, failure)
	}
	return err
}

// readRevocations returns the content of the file, or nil if this machine has none that it can use.
func (c *Config) readRevocations() *revocations {
	var r revocations
	found, err := durable.ReadJSON(os.ReadFile, filepath.Join(c.Dir, revocationsFile), &r)
	if found && err == nil && !r.isValid() {
		err = errors.New("it is incomplete, or from a later release")
	}
	if err != nil {
		c.Log.Warn("cannot read the revocations since the backup", "file", revocationsFile, "error", err)
	}
	if !found || err != nil {
		return nil
	}
	return &r
}

func (r *revocations) isValid() bool {
	return r.Schema == 1 && !slices.Contains(r.Roster.Operators, nil) && !slices.Contains(r.ReleaseKeys, nil) &&
		slices.ContainsFunc(r.Roster.Operators, func(o *api.Operator) bool { return o.Role == "admin" })
}

// keepRevocations repeats in a restored store what was revoked after its backup. complete reports whether the
// revocations are all known.
func (c *Config) keepRevocations(
	ctx context.Context, restored *store.Store, r *api.Restoration,
) (changes []api.RestoreChange, complete bool, err error) {
	saved := c.readRevocations()
	if saved == nil {
		return nil, false, nil
	}
	if saved.Revision <= r.Revision { // the backup has them
		return nil, saved.Alone, nil
	}
	by := store.Actor{Name: r.By}
	hosts, err := saved.Hosts.Apply(ctx, restored, by, c.Self.ID)
	if err != nil {
		return nil, false, err
	}
	_, err = restored.Update(ctx, func(tx *store.Tx) error {
		changes = saved.Roster.Apply(tx, by)
		saved.ReleaseKeys.Apply(tx)
		keepMembership(tx, by, saved.Membership)
		return nil
	})
	if err != nil {
		return nil, false, err
	}
	configs := config.New(config.Config{Store: restored, Host: c.Self.ID, Initial: c.Config, Log: c.Log})
	if err := configs.KeepAccess(ctx, by, saved.Access); err != nil {
		return nil, false, err
	}
	return append(changes, hosts...), saved.Alone, nil
}

// keepMembership gives a restored store a membership that is newer than its backup, or none. The tasks remain those of
// the backup, because they refer to its updates and revisions.
func keepMembership(tx *store.Tx, by store.Actor, saved *fleet.Record) {
	backup := memberships().Get(tx, membershipKind)
	if saved == nil {
		if backup != nil {
			memberships().Delete(tx, membershipKind)
			tx.Reconcile(membershipKind, "site", nil)
			tx.Audit(by, "leave fleet", "site/membership", "left after the backup")
		}
		return
	}
	next := *saved
	if backup != nil && backup.Fleet == next.Fleet {
		next.Update = backup.Update
		next.Configure = backup.Configure
	}
	memberships().PutAs(tx, membershipKind, &next)
}
