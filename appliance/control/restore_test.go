package control

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/manager/fault"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/test/scenario"
)

// restoreRig is a site with one running controller, whose clock the test sets.
type restoreRig struct {
	*Control
	t       *testing.T
	rootKey *ecdsa.PrivateKey
	root    *trust.Authority
	now     time.Time
	ann     store.Actor
}

func newRestoreRig(t *testing.T) *restoreRig {
	t.Parallel()
	r := &restoreRig{t: t, now: time.Now(), ann: store.Actor{Name: "operator/ann"}}
	r.rootKey = r.key()
	var err error
	r.root, err = trust.NewRoot("lab", r.rootKey, r.now)
	r.check(err)
	r.open(r.controller("first", false))
	t.Cleanup(func() { r.Close() })
	return r
}

func (r *restoreRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *restoreRig) key() *ecdsa.PrivateKey {
	key, err := certificate.NewKey()
	r.check(err)
	return key
}

func (r *restoreRig) controller(id string, later bool) Config {
	key := r.key()
	chain, err := r.root.Intermediate(key.Public(), id, r.now)
	r.check(err)
	authority, err := trust.OpenAuthority([]byte(chain+r.root.RootPEM()), key)
	r.check(err)
	url := "https://localhost:" + strconv.Itoa(api.Port)
	return Config{
		Dir: r.t.TempDir(), Authority: authority, Registry: url, hostKey: r.key(),
		Log: slog.New(slog.DiscardHandler), Now: func() time.Time { return r.now },
		Site: api.Site{Name: "lab", Root: r.root.RootPEM(), Controllers: []string{url},
			Operators: map[images.Digest]string{
				"sha256:a": "ann admin", "sha256:b": "bob admin", "sha256:c": "cy admin", "sha256:d": "di reader",
				"sha256:e": "ed operator",
			}},
		Self:   &api.Host{Schema: 1, ID: id, Name: id, Personality: "controller", Phase: api.InService, Later: later},
		Config: &spec.Config{Schema: 1, Hostname: id},
	}
}

func (r *restoreRig) open(config Config) {
	r.t.Helper()
	if r.Control != nil {
		r.Close()
	}
	c, err := openOrRepair(r.t.Context(), config)
	r.check(err)
	r.Control = c
}

func (r *restoreRig) update(f func(tx *store.Tx)) {
	r.t.Helper()
	_, err := r.store.Update(r.t.Context(), func(tx *store.Tx) error { f(tx); return nil })
	r.check(err)
}

func (r *restoreRig) addWorkers(names ...string) {
	r.update(func(tx *store.Tx) {
		for _, name := range names {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: name, Name: name, Personality: "worker", Phase: api.InService,
				HostAdmission: api.HostAdmission{Fingerprint: "sha256:1"},
			})
			store.FirstConfig(tx, name, &spec.Config{Schema: 1, Hostname: name})
		}
	})
}

func (r *restoreRig) addController(c Config) {
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, c.Self)
		store.FirstConfig(tx, c.Self.ID, c.Config)
		trust.RegisterAuthority(tx, c.Self.ID, c.Authority.Fingerprint(), nil)
		trust.AddController(tx, c.Self.ID, "https://"+c.Self.ID+".invalid")
	})
}

func (r *restoreRig) forget(name string, want api.ForgetRequest) {
	r.t.Helper()
	_, err := r.enroll.Forget(r.t.Context(), r.ann, name, &want)
	r.check(err)
}

func (r *restoreRig) backUp() []byte {
	file, err := r.backups.Fetch(r.t.Context(), "test")
	r.check(err)
	defer file.Close()
	content, err := io.ReadAll(file)
	r.check(err)
	return content
}

// restore plans a restore, carries it out, and restarts the controller. It returns the changes, which must be the
// planned ones.
func (r *restoreRig) restore(content []byte) []string {
	r.t.Helper()
	b, file, err := r.backups.Upload(bytes.NewReader(content))
	r.check(err)
	defer file.Close()
	key, err := b.Unlock(r.rootKey)
	r.check(err)
	plan, err := r.backups.Plan(r.t.Context(), b, key, r.ann)
	r.check(err)
	if _, err := os.Stat(filepath.Join(r.config.Dir, store.Restored)); err == nil {
		r.t.Fatal("the plan has restored the site")
	}
	done, err := r.backups.Restore(r.t.Context(), b, key, r.ann, "")
	r.check(err)
	r.open(r.config)
	changes := summarize(done.Changes)
	if planned := summarize(plan.Changes); !slices.Equal(planned, changes) {
		r.t.Errorf("planned %q, done %q", planned, changes)
	}
	return changes
}

func summarize(changes []api.RestoreChange) (out []string) {
	for _, c := range changes {
		line := c.Kind + " " + c.Name + " " + c.Action
		for _, f := range c.Fields {
			line += " " + f.Field
		}
		out = append(out, line)
	}
	return out
}

func (r *restoreRig) wantLines(got []string, want ...string) {
	r.t.Helper()
	if !slices.Equal(got, want) {
		r.t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (r *restoreRig) alarm(kind string) (found *api.Alarm) {
	r.update(func(tx *store.Tx) {
		for _, a := range store.Alarms().List(tx) {
			if a.Kind == kind && a.State != api.Cleared && a.QuietSince.IsZero() {
				found = a
			}
		}
	})
	return found
}

func TestRestoreKeepsRevocations(t *testing.T) {
	r := newRestoreRig(t)
	ctx := t.Context()
	stolen := r.controller("stolen", true)
	r.addController(stolen)
	r.addWorkers("forgotten", "reinstalled", "same")
	content := r.backUp()
	r.update(func(tx *store.Tx) {
		store.SetOperators(tx, map[images.Digest]string{
			"sha256:a": "ann admin", "sha256:c": "cy reader", "sha256:d": "di admin", "sha256:e2": "ed operator",
			"sha256:f": "fay admin",
		})
		h := store.Hosts().Get(tx, "reinstalled")
		h.Fingerprint = "sha256:2"
		store.Hosts().Put(tx, h)
	})
	r.addWorkers("new")
	r.forget("stolen", api.ForgetRequest{})
	r.forget("forgotten", api.ForgetRequest{})
	r.wantLines(r.restore(content),
		"operator bob stays removed", "operator cy kept", "operator di changed", "operator ed stays removed",
		"operator fay removed",
		"host forgotten stays removed", "host new removed", "host reinstalled kept", "host stolen stays removed")
	r.restore(content) // the first restore must not have lost what the second one needs
	r.update(func(tx *store.Tx) {
		site := store.Sites().Get(tx, "site")
		want := "map[sha256:a:ann admin sha256:c:cy reader sha256:d:di reader sha256:e2:ed operator]"
		if got := fmt.Sprint(site.Operators); got != want || len(site.Controllers) != 1 {
			t.Errorf("operators %s, controllers %s", got, site.Controllers)
		}
		r.wantLines(store.Hosts().IDs(tx), "first", "reinstalled", "same")
		if key := store.Hosts().Get(tx, "reinstalled").Fingerprint; key != "sha256:2" {
			t.Errorf("a replaced key is valid again: %s", key)
		}
		if !slices.Contains(trust.Retired(tx), stolen.Authority.Fingerprint()) {
			t.Error("the authority of the forgotten controller is valid again")
		}
	})
	if _, err := r.quorum.Join(ctx, "stolen", &api.MemberRequest{Schema: 1}, "127.0.0.2"); err == nil {
		t.Error("the forgotten controller may join the store")
	}
	if a := r.alarm(restoredAlarm); a != nil {
		t.Errorf("nobody regained access, but: %s", a.Text)
	}
}

// TestRestoreKeepsFences has a host that is frozen and cut off. Without its fence, it would thaw when it returns.
func TestRestoreKeepsFences(t *testing.T) {
	r := newRestoreRig(t)
	r.addWorkers("frozen", "returned")
	fence := func(tx *store.Tx, host string) {
		store.Fences().Put(tx, &api.Fence{Host: host, ID: host, State: api.FenceCleared, Proof: api.ProofLease})
		store.Guards().Put(tx, &api.Guard{Host: host, Lease: &api.Lease{WatchdogSeconds: 10}})
	}
	r.update(func(tx *store.Tx) { fence(tx, "returned") })
	content := r.backUp()
	r.update(func(tx *store.Tx) {
		store.Fences().Delete(tx, "returned")
		fence(tx, "frozen")
	})
	r.restore(content)
	r.update(func(tx *store.Tx) {
		r.wantLines(store.Fences().IDs(tx), "frozen")
		r.wantLines(store.Guards().IDs(tx))
	})
}

// TestRestoreKeepsOwnerOfService has hosts that the backup does not have. A removed one gets no order to stop.
func TestRestoreKeepsOwnerOfService(t *testing.T) {
	r := newRestoreRig(t)
	content := r.backUp()
	r.addWorkers("idle", "owner")
	r.update(func(tx *store.Tx) {
		store.ServiceGroups().Put(tx, &api.ServiceGroup{
			Name: "db", Instances: []api.ServiceInstance{{Host: "owner", Exclusive: true}},
		})
	})
	r.wantLines(r.restore(content), "host idle removed", "host owner kept")
	r.update(func(tx *store.Tx) { r.wantLines(store.Configs().IDs(tx), "first", "owner") })
}

// TestRestoreKeepsHistory also has the clock corrected before the restore: new records must sort after the kept ones.
func TestRestoreKeepsHistory(t *testing.T) {
	r := newRestoreRig(t)
	r.addWorkers("w")
	release := func(tx *store.Tx, digest images.Digest) {
		store.Releases().Put(tx, &store.Release{Digest: digest, Name: "edge"})
		store.SetCurrent(tx, digest)
		h := store.Hosts().Get(tx, "w")
		h.Software.Running = &api.Release{Digest: digest}
		store.Hosts().Put(tx, h)
	}
	r.update(func(tx *store.Tx) { release(tx, "sha256:1") })
	content := r.backUp()
	r.now = r.now.AddDate(10, 0, 0)
	for range 6 { // more than one page
		r.update(func(tx *store.Tx) {
			for range 200 {
				tx.Audit(r.ann, "approve host", "host/w", "")
			}
		})
	}
	r.update(func(tx *store.Tx) {
		release(tx, "sha256:2")
		fault.Events().PutAs(tx, tx.NextID(), &api.Entry{Schema: 1, Title: "after the backup"})
	})
	r.now = r.now.AddDate(-10, 0, 0)
	r.restore(content)
	r.update(func(tx *store.Tx) {
		lines := store.Records().List(tx)
		if len(lines) < 1200 || lines[len(lines)-1].Action != "restore site" {
			t.Errorf("%d audit records, the last is %+v", len(lines), lines[len(lines)-1])
		}
		if events := fault.Events().List(tx); len(events) != 1 {
			t.Errorf("events %+v", events)
		}
		r.wantLines(store.Releases().IDs(tx), "sha256:1", "sha256:2")
		current := store.Sites().Get(tx, "site").Current
		running := store.Hosts().Get(tx, "w").Software.Running
		if current != "sha256:2" || running.Digest != "sha256:2" {
			t.Errorf("new machines get %s, and the host runs %s", current, running.Digest)
		}
	})
	r.check(r.store.TrimRecords(t.Context(), 1, 1))
	r.update(func(tx *store.Tx) {
		if lines := store.Records().List(tx); len(lines) != 1 || lines[0].Action != "restore site" {
			t.Errorf("pruning went by the wrong clock, and left %+v", lines[0])
		}
	})
}

func TestRestoreOfSettings(t *testing.T) {
	r := newRestoreRig(t)
	ctx := t.Context()
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl "
	configure := func(dns, owner string) {
		r.update(func(tx *store.Tx) {
			store.SiteRevisions().Put(tx, &spec.SiteRevision{
				Schema: 1, Revision: tx.Revision() + 1, By: r.ann.Name,
				Config: &spec.SiteConfig{
					Schema: 1,
					Shared: spec.Shared{DNS: []string{dns}, AuthorizedKeys: []string{key + owner}},
				},
			})
			if store.Differences().Get(tx, "first") == nil {
				store.FirstConfig(tx, "first", &spec.Config{
					Schema: 1, Hostname: "first",
					Shared: spec.Shared{DNS: []string{dns}, AuthorizedKeys: []string{key + owner}},
				})
			}
		})
		r.check(r.configs.Ensure(ctx))
	}
	configure("192.0.2.1", "bob")
	content := r.backUp()
	configure("192.0.2.2", "ann")
	_, err := r.messages.Set(ctx, r.ann, "pager", &api.Receiver{Type: "webhook", URL: "https://pager.invalid/"})
	r.check(err)
	r.wantLines(r.restore(content), "site lab changed dns", "receiver pager removed", "host first changed dns")
	r.check(r.configs.Ensure(ctx))
	r.update(func(tx *store.Tx) {
		got := store.Configs().Get(tx, "first")
		r.wantLines(slices.Concat(got.DNS, got.AuthorizedKeys), "192.0.2.1", key+"ann")
		if revisions := store.SiteRevisions().List(tx); len(revisions) != 3 {
			t.Errorf("%d revisions, want both earlier ones and that of the restore", len(revisions))
		}
	})
}

// TestRestoreAtLaterController restores a backup that is older than the active controller.
func TestRestoreAtLaterController(t *testing.T) {
	r := newRestoreRig(t)
	first := r.config
	content := r.backUp()
	r.open(r.controller("second", true))
	r.addController(first)
	r.addController(r.controller("third", true))
	r.wantLines(r.restore(content), "host second kept", "host third kept")
	r.update(func(tx *store.Tx) {
		r.wantLines(store.Hosts().IDs(tx), "first", "second", "third")
		if retired := trust.Retired(tx); len(retired) > 0 || store.Hosts().Get(tx, "first").Later {
			t.Errorf("the first controller has lost its role; retired: %s", retired)
		}
	})
}

// TestRestoreAtReplacedController restores a backup whose first controller has been replaced since.
func TestRestoreAtReplacedController(t *testing.T) {
	r := newRestoreRig(t)
	r.update(func(tx *store.Tx) {
		store.FirstConfig(tx, "first", &spec.Config{
			Schema: 1, Hostname: "first",
			Shared: spec.Shared{NTP: []string{"192.0.2.1"}},
		})
	})
	r.addWorkers("w")
	content := r.backUp()
	next := r.controller("next", false)
	next.Config.Provisioning = "52:54:00:00:00:02"
	r.open(next)
	r.wantLines(r.restore(content), "site lab changed ntp",
		"host first stays removed", "host next kept", "host next changed ntp", "host w restored")
}

func TestEpochAndRevisionOnlyRise(t *testing.T) {
	r := newRestoreRig(t)
	r.check(r.backups.Create(t.Context(), "hourly"))
	content := r.backUp()
	var epoch, revision int64
	rises := func(step string) {
		next, err := r.store.Epoch(t.Context())
		r.check(err)
		r.update(func(tx *store.Tx) {
			if next <= epoch || tx.Revision() <= revision {
				t.Errorf("%s: epoch %d after %d, revision %d after %d", step, next, epoch, tx.Revision(), revision)
			}
			epoch = next
			revision = tx.Revision()
		})
	}
	repair := func(known int64) {
		r.Close()
		r.check(os.RemoveAll(filepath.Join(r.config.Dir, "etcd")))
		config := r.config
		config.existing = true
		config.epoch = known
		r.open(config)
	}
	for _, step := range []string{"repair", "second repair from the same backup"} {
		r.now = r.now.Add(time.Minute)
		repair(0)
		rises(step)
	}
	for _, years := range []int{10, -10} {
		r.now = r.now.AddDate(years, 0, 0)
		r.restore(content)
		rises(fmt.Sprintf("restore after the clock moved by %d years", years))
	}
	repair(epoch)
	revision = 0 // the lost store alone knew it
	rises("repair after the clock was corrected")
}

// TestRepairReportsAccess loses the store, and with it the knowledge of what was revoked.
func TestRepairReportsAccess(t *testing.T) {
	r := newRestoreRig(t)
	ctx := t.Context()
	r.addController(r.controller("stolen", true))
	r.addWorkers("w")
	r.check(r.backups.Create(ctx, "hourly"))
	r.Close()
	r.check(os.RemoveAll(filepath.Join(r.config.Dir, "etcd")))
	config := r.config
	config.existing = true
	r.open(config)
	r.check(r.faults.Ensure(ctx))
	r.check(r.faults.Advance(ctx))
	a := r.alarm(restoredAlarm)
	if a == nil || a.State != api.Active || !strings.Contains(a.Text, "bob (admin)") ||
		!strings.Contains(a.Text, "stolen") {
		t.Fatalf("alarm %+v", a)
	}
	scenario.SawAlarm(t, a.Kind)
	r.wantLines(summarize(r.Repaired(ctx).Changes),
		"operator ann restored", "operator bob restored", "operator cy restored", "operator di restored",
		"operator ed restored", "host stolen restored", "host w restored")
	_, err := r.faults.Clear(ctx, r.ann, a.ID)
	r.check(err)
	r.check(r.faults.Ensure(ctx))
	if a := r.alarm(restoredAlarm); a != nil {
		t.Errorf("after it was cleared: %+v", a)
	}
}

// TestAuthorityRenewal has the authorities of two controllers come near their end, and renews them in place.
func TestAuthorityRenewal(t *testing.T) {
	r := newRestoreRig(t)
	ctx := t.Context()
	second := r.controller("second", true)
	r.addController(second)
	presented := func(a *trust.Authority) *x509.Certificate {
		server, err := a.Server(nil, r.now)
		r.check(err)
		cert, err := x509.ParseCertificate(server.Certificate[1])
		r.check(err)
		return cert
	}
	old := presented(r.config.Authority)
	r.check(r.trust.RecordAuthorities(ctx, func(string) []*x509.Certificate {
		return []*x509.Certificate{presented(second.Authority)}
	}))
	r.now = old.NotAfter.AddDate(0, 0, -10)
	_, request, err := certificate.NewRequest()
	r.check(err)
	text, err := r.config.Authority.Service(request, "first", nil, r.now)
	r.check(err)
	if chain, _ := certificate.ParseChain([]byte(text)); chain[0].NotAfter.After(old.NotAfter) {
		t.Errorf("a service keeps the old chain until %s", chain[0].NotAfter)
	}
	all, err := r.trust.Authorities(ctx)
	r.check(err)
	for _, a := range all.Items {
		r.check(r.faults.Ensure(ctx))
		if alarm := r.alarm("authority-expiring"); alarm == nil || !strings.Contains(alarm.Text, a.Name) {
			t.Fatalf("ten days before the authority of %s expires: %+v", a.Name, alarm)
		}
		early, err := r.root.Resign(a, r.now.AddDate(5, 0, 0))
		r.check(err)
		foreign, err := r.root.Intermediate(r.key().Public(), a.Host, r.now)
		r.check(err)
		good, err := r.root.Resign(a, r.now)
		r.check(err)
		for _, cert := range []string{"", early, foreign, good} {
			_, err := r.trust.RenewAuthority(ctx, r.ann, a.Fingerprint, &api.ControllerAuthority{Certificate: cert})
			if (cert == good) != (err == nil) {
				t.Errorf("renewal of %s with %q: %v", a.Name, cert, err)
			}
		}
	}
	r.check(r.faults.Ensure(ctx))
	if a := r.alarm("authority-expiring"); a != nil {
		t.Errorf("after the renewal: %s", a.Text)
	}
	r.open(r.config)
	if end := presented(r.config.Authority).NotAfter; end.Before(r.now.AddDate(9, 0, 0)) {
		t.Errorf("the controller presents an authority that expires on %s", end)
	}
}
