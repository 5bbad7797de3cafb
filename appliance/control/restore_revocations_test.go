package control

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// recordRevocations runs the manager once.
func (r *restoreRig) recordRevocations() {
	r.t.Helper()
	r.check(r.watchRevocations().reconcile(r.t.Context()))
}

// loseStore deletes the store, so that the controller restores its newest backup.
func (r *restoreRig) loseStore() {
	r.t.Helper()
	r.Close()
	r.check(os.RemoveAll(filepath.Join(r.config.Dir, "etcd")))
	config := r.config
	config.existing = true
	r.open(config)
	r.check(r.faults.Ensure(r.t.Context()))
	r.check(r.faults.Advance(r.t.Context()))
}

func (r *restoreRig) setLoginKeys(keys ...string) {
	r.update(func(tx *store.Tx) {
		c := &spec.SiteConfig{Schema: 1}
		c.AuthorizedKeys = keys
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: tx.Revision() + 1, Config: c})
	})
	r.check(r.configs.Ensure(r.t.Context()))
}

// TestConcurrentWritersKeepTheRevocations runs the loop beside Ensure, and beside another writer of the directory.
func TestConcurrentWritersKeepTheRevocations(t *testing.T) {
	r := newRestoreRig(t)
	for range 20 {
		var writers errgroup.Group
		for range 2 {
			writers.Go(func() error { return r.watchRevocations().reconcile(t.Context()) })
		}
		writers.Go(func() error { return r.markReplaced(true) })
		r.check(writers.Wait())
		r.check(r.markReplaced(false))
		if r.config.readRevocations() == nil {
			t.Fatal("the revocations are lost")
		}
	}
}

// TestRepairKeepsRevocations revokes one of each kind after a backup, and then loses the store twice.
func TestRepairKeepsRevocations(t *testing.T) {
	const (
		oldKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl bob"
		newKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAfuCHKVTjquxvt6CM6tdG4SLp1Btn/nOeHHE5UOzRdf ann"
	)
	r := newRestoreRig(t)
	ctx := t.Context()
	stolen := r.controller("stolen", true)
	r.addController(stolen)
	r.addWorkers("gone", "stays")
	r.setLoginKeys() // the hosts follow the site from here
	r.setLoginKeys(oldKey)
	r.check(r.backups.Create(ctx, "hourly"))

	_, err := r.trust.RemoveOperator(ctx, r.ann, "sha256:b")
	r.check(err)
	_, err = r.trust.SetOperator(ctx, r.ann, "sha256:c", &api.Operator{Name: "cy", Role: "reader"})
	r.check(err)
	key := &r.key().PublicKey
	_, err = r.trust.SetOperator(ctx, r.ann, trust.Fingerprint(key),
		&api.Operator{Name: "ann", Role: "admin", Key: trust.ShowKey(key), Replace: true})
	r.check(err)
	rotated, err := r.trust.RotateCredentials(ctx, r.ann, "sha256:e")
	r.check(err)
	r.forget("gone", api.ForgetRequest{})
	r.forget("stolen", api.ForgetRequest{Force: true})
	r.setLoginKeys(newKey)
	r.update(func(tx *store.Tx) {
		store.ReleaseKeys().Put(tx, &api.ReleaseKey{ID: "sha256:f", State: api.KeyRevoked})
	})
	r.recordRevocations()

	for range 2 {
		r.loseStore()
		r.recordRevocations()
		r.wantLines(summarize(r.Repaired(ctx).Changes), "operator ann "+api.RestoreOmits,
			"operator ann "+api.RestoreKeeps, "operator bob "+api.RestoreOmits, "operator cy "+api.RestoreKeeps,
			"host gone "+api.RestoreOmits, "host stolen "+api.RestoreOmits)
		if a := r.alarm(restoredAlarm); a != nil {
			t.Errorf("alarm %+v", a)
		}
		r.update(func(tx *store.Tx) {
			site := store.Sites().Get(tx, "site")
			want := map[images.Digest]string{
				trust.Fingerprint(key): "ann admin", "sha256:c": "cy reader", "sha256:d": "di reader",
				"sha256:e": "ed operator",
			}
			if !maps.Equal(site.Operators, want) ||
				store.Operator(tx, site, "sha256:e").Account() != rotated.Account() {
				t.Errorf("operators %v", site.Operators)
			}
			if ids := store.Hosts().IDs(tx); !slices.Equal(ids, []string{"first", "stays"}) ||
				enroll.ReadRemovals(tx)["gone"] == nil {
				t.Errorf("hosts %v, removals %v", ids, enroll.ReadRemovals(tx))
			}
			if !slices.Contains(trust.Retired(tx), stolen.Authority.Fingerprint()) {
				t.Error("the CA of the forgotten controller is valid again")
			}
			keys := r.configs.ReadAccess(tx)
			if !slices.Equal(keys.Site.AuthorizedKeys, []string{newKey}) ||
				!slices.Equal(keys.Hosts["stays"].AuthorizedKeys, []string{newKey}) {
				t.Errorf("SSH keys %v", keys)
			}
			if store.ReleaseKeys().Get(tx, "sha256:f") == nil {
				t.Error("the release key is no longer revoked")
			}
		})
	}
}

// TestRepairWithDoubtfulRevocations raises the alarm whenever a revocation may be unknown.
func TestRepairWithDoubtfulRevocations(t *testing.T) {
	damage := func(text string) func(*restoreRig) {
		return func(r *restoreRig) {
			r.check(os.WriteFile(filepath.Join(r.config.Dir, revocationsFile), []byte(text), 0o600))
		}
	}
	for name, change := range map[string]func(*restoreRig){
		"a truncated file": damage(`{"schema":1,`),
		"no admin":         damage(`{"schema":1,"revision":99999999,"alone":true,"roster":{"operators":[]}}`),
		"another controller": func(r *restoreRig) {
			r.addController(r.controller("second", true))
			r.recordRevocations()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.check(r.backups.Create(t.Context(), "hourly"))
			change(r)
			r.loseStore()
			if r.alarm(restoredAlarm) == nil {
				t.Error("no alarm")
			}
		})
	}
}

// TestRepairIgnoresOlderRevocations has a file that release 0.4 has not updated, and a backup that it has saved.
func TestRepairIgnoresOlderRevocations(t *testing.T) {
	r := newRestoreRig(t)
	r.recordRevocations()
	_, err := r.trust.RemoveOperator(t.Context(), r.ann, "sha256:b")
	r.check(err)
	r.check(r.backups.Create(t.Context(), "hourly"))
	r.loseStore()
	r.update(func(tx *store.Tx) {
		if entry := store.Sites().Get(tx, "site").Operators["sha256:b"]; entry != "" {
			t.Errorf("%s is back", entry)
		}
	})
}

// TestRepairKeepsRestrictions restricts the hub, the firewall, the disks and the console after a backup.
func TestRepairKeepsRestrictions(t *testing.T) {
	certificates := store.TableOf[api.ConsoleCertificate](trust.CertificateKind)
	member := func(allow ...string) *fleet.Record {
		return &fleet.Record{Schema: 1, FleetMembership: api.FleetMembership{Fleet: "key", Allow: allow, Offline: true}}
	}
	for name, now := range map[string]*fleet.Record{"left": nil, "fewer permissions": member(api.AllowUpdate)} {
		t.Run(name, func(t *testing.T) {
			r := newRestoreRig(t)
			r.addWorkers("w")
			r.setLoginKeys()
			r.update(func(tx *store.Tx) {
				memberships().PutAs(tx, membershipKind, member(api.AllowUpdate, api.AllowConfigure))
				certificates.PutAs(tx, "console", &api.ConsoleCertificate{Schema: 1, Key: "leaked"})
			})
			r.check(r.backups.Create(t.Context(), "hourly"))

			strict := &spec.SiteConfig{Schema: 1}
			strict.Firewall = &spec.Firewall{Mode: spec.FirewallEnforce}
			strict.DiskEncryption = spec.EncryptionAuto
			r.update(func(tx *store.Tx) {
				memberships().Delete(tx, membershipKind)
				if now != nil {
					memberships().PutAs(tx, membershipKind, now)
				}
				certificates.Delete(tx, "console")
				store.SiteRevisions().Put(tx,
					&spec.SiteRevision{Schema: 1, Revision: tx.Revision() + 1, Config: strict})
			})
			r.check(r.configs.Ensure(t.Context()))
			r.recordRevocations()
			r.loseStore()

			r.update(func(tx *store.Tx) {
				got := memberships().Get(tx, membershipKind)
				if (got == nil) != (now == nil) || got != nil && !slices.Equal(got.Allow, now.Allow) {
					t.Errorf("membership %+v", got)
				}
				if certificates.Get(tx, "console") != nil {
					t.Error("the removed certificate is back")
				}
				site := store.SiteRevisions().Last(tx).Config
				host := store.Configs().Get(tx, "w")
				for _, s := range []spec.Shared{site.Shared, host.Shared} {
					if !s.Firewall.Equal(strict.Firewall) || s.DiskEncryption != strict.DiskEncryption {
						t.Errorf("firewall %+v, encryption %q", s.Firewall, s.DiskEncryption)
					}
				}
			})
			if a := r.alarm(restoredAlarm); a != nil {
				t.Errorf("alarm %+v", a)
			}
		})
	}
}
