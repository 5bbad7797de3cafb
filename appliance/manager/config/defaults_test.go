package config

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	specdocument "roost/appliance/spec/document"
	"roost/appliance/store"
	"roost/images"
)

// oldSite is a town with an old cluster, whose hosts have committed this release.
type oldSite struct {
	*town
	*firewall.Manager // decides what is denied

	migration *Migration
	clock     time.Time
	statuses  map[string]api.FirewallStatus
}

func (s *oldSite) Summaries() map[string]api.FirewallStatus { return s.statuses }

func (s *oldSite) Show(_ context.Context, host string) (*api.FirewallStatus, error) {
	return new(s.statuses[host]), nil
}

// newOldSite takes the fields of the configurations of the controller c, and of other hosts.
func newOldSite(t *testing.T, hosts map[string]string) *oldSite {
	t.Helper()
	configs := map[string]*spec.Config{}
	for id, fields := range hosts {
		configs[id] = siteWith(t, fields).Host()
	}
	s := &oldSite{town: newTown(t, configs), clock: time.Unix(1, 0)}
	s.Manager = firewall.New(s.store, nil)
	s.town.config.FormerDefaults = func(*store.Tx) spec.Kubernetes { return oldCluster() }
	for id := range hosts {
		s.report(id, func(h *api.Host) {
			h.Phase = api.InService
			h.Level = images.CurrentLevel
		})
	}
	s.restart()
	return s
}

func (s *oldSite) restart() {
	s.migration = &Migration{
		Configs: s.town.Manager, Firewalls: s, TriesOrder: func(*store.Tx) bool { return false },
		Monotonic: func() time.Time { return s.clock },
	}
}

func (s *oldSite) report(id string, change func(*api.Host)) {
	s.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, id)
		change(h)
		store.Hosts().Put(tx, h)
	})
}

// run reconciles at the start and at the end of a period.
func (s *oldSite) run(period time.Duration) {
	s.t.Helper()
	for _, d := range []time.Duration{0, period} {
		s.clock = s.clock.Add(d)
		if err := s.migration.Ensure(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
}

// events returns the texts of the migration's audit records.
func (s *oldSite) events() (list []string) {
	s.update(func(tx *store.Tx) {
		for _, r := range store.Records().Before(tx, "", "", 100) {
			if r.Actor == migrationAuthor {
				list = slices.Insert(list, 0, r.Detail)
			}
		}
	})
	return list
}

func (s *oldSite) alarm() (text string) {
	s.update(func(tx *store.Tx) { text = FirewallAudit(tx) })
	return text
}

// expectModes takes the modes of the hosts' firewalls as ID=MODE.
func (s *oldSite) expectModes(modes ...string) {
	s.t.Helper()
	for _, pair := range modes {
		id, want, _ := strings.Cut(pair, "=")
		if got := s.has(id).Firewall.EffectiveMode(); got != want {
			s.t.Errorf("host %s has the mode %s, want %s", id, got, want)
		}
	}
}

// edit applies a partial file, as an admin.
func (s *oldSite) edit(file string) {
	s.t.Helper()
	have, _ := s.ShowSite(s.t.Context(), 0)
	want, err := have.Patched([]byte(file))
	if err == nil {
		_, err = s.ChangeSite(s.t.Context(), ann, want)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// choosingAudit returns the request of roost site config set firewall.mode=audit during the audit.
func (s *oldSite) choosingAudit() *spec.SiteConfig {
	want, _ := s.ShowSite(s.t.Context(), 0)
	want.Firewall = &spec.Firewall{Mode: spec.FirewallAudit, ModeNamed: true}
	return want
}

// editWithFourth stores a revision as release 0.4 does.
func (s *oldSite) editWithFourth(change func(*spec.SiteConfig)) {
	s.update(func(tx *store.Tx) {
		next := new(*store.SiteRevisions().Last(tx))
		next.Config = new(*next.Config)
		change(next.Config)
		next.Revision = tx.Revision() + 1
		next.By = ann.Name
		store.SiteRevisions().Put(tx, next)
	})
	if err := s.town.Ensure(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

func TestMigration(t *testing.T) {
	const bond = `"kubernetes": {}, "network": {"ethernets": {"a": {}, "b": {}},
		"bonds": {"bond0": {"interfaces": ["a", "b"], "dhcp4": true, "parameters": {"mode": "802.3ad"}}}}`
	s := newOldSite(t, map[string]string{
		"c": bond, "w": bond, "own": `"network": {"ethernets": {"c": {"dhcp4": true}}}, "diskEncryption": "off"`,
		"rules": bond + `, "firewall": {"storage": ["hosts"]}`, "audit": bond + `, "firewall": {"mode": "audit"}`,
	})
	before := map[string]*spec.Config{"c": s.has("c"), "own": s.has("own")}
	s.report("w", func(h *api.Host) { h.Level = 0 })
	s.run(time.Hour)
	if s.events() != nil {
		t.Fatalf("beside a host of release 0.4: %q", s.events())
	}
	s.report("w", func(h *api.Host) { h.Level = images.CurrentLevel })
	s.update(func(tx *store.Tx) { store.Updates().Put(tx, &api.Update{ID: "1", State: api.Paused}) })
	s.run(time.Hour)
	if s.events() != nil {
		t.Fatalf("during an update: %q", s.events())
	}
	s.update(func(tx *store.Tx) { store.Updates().Put(tx, &api.Update{ID: "1", State: api.Done}) })
	s.run(time.Hour)
	history, _ := s.History(t.Context())
	events := s.events()
	if len(events) != 1 || len(history.Items) != 2 || !strings.HasSuffix(events[0], history.Items[0].Note) {
		t.Fatalf("the events are %q, and the history %+v", events, history.Items)
	}
	for _, value := range []string{
		"diskEncryption=auto", "firewall.mode=audit", "kubernetes.protectHosts=true", "become root",
		"network.bonds.bond0.parameters.lacp-rate=fast", "network.ethernets.c.dhcp4-overrides.route-metric=1024 on own",
	} {
		if !strings.Contains(events[0], value) {
			t.Errorf("the event does not have %s: %s", value, events[0])
		}
	}
	for id, was := range before {
		if is := s.has(id); !was.SameLinks(is) || is.HasLegacyNetwork() {
			t.Errorf("host %s has %v", id, toDocument(is))
		}
	}
	if c := s.has("own"); c.DiskEncryption != spec.EncryptionOff || c.Kubernetes != nil {
		t.Errorf("the host has lost its overrides: %v", toDocument(c))
	}
	s.expectModes("c=audit", "w=audit", "own=audit", "rules=enforce", "audit=audit")
	s.run(auditPeriod)
	s.expectModes("c=enforce", "w=enforce", "own=enforce", "rules=enforce", "audit=audit")
	s.run(auditPeriod)
	if len(s.events()) != 2 || s.alarm() != "" {
		t.Errorf("the events are %q, and the alarm %q", s.events(), s.alarm())
	}
}

func TestNewSiteNeedsNoMigration(t *testing.T) {
	s := newOldSite(t, map[string]string{
		"c": `"networkDefaults": "netplan", "diskEncryption": "auto", "firewall": {"mode": "enforce"},
			"kubernetes": {}`,
	})
	s.town.config.FormerDefaults = func(*store.Tx) spec.Kubernetes { return spec.Kubernetes{} }
	s.run(time.Hour)
	s.update(func(tx *store.Tx) {
		if last := store.SiteRevisions().Last(tx); last != nil || PendingDefaults(tx) != nil {
			t.Errorf("the site has the revision %+v, or waits", last)
		}
	})
	if s.events() != nil || s.alarm() != "" {
		t.Errorf("the events are %q, and the alarm %q", s.events(), s.alarm())
	}
}

func TestProtectionWaitsForRoom(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": `"kubernetes": {}`, "w": `"kubernetes": {}`})
	s.report("w", func(h *api.Host) { h.ProtectionBlocker = api.ProtectionRequests })
	s.run(time.Hour)
	s.edit(`{"dns": ["10.0.0.1"]}`)
	var pending []api.Operation
	s.update(func(tx *store.Tx) { pending = PendingDefaults(tx) })
	if k := s.has("c").Kubernetes; k.ProtectHosts != nil || k.StrictIngress == nil || len(pending) != 1 {
		t.Fatalf("the controller has %+v, and the site waits for %+v", k, pending)
	}
	s.report("w", func(h *api.Host) { h.ProtectionBlocker = "" })
	s.run(time.Minute)
	s.update(func(tx *store.Tx) { pending = PendingDefaults(tx) })
	if k := s.has("w").Kubernetes; k.ProtectHosts == nil || !*k.ProtectHosts || pending != nil {
		t.Errorf("the worker has %+v, and the site waits for %+v", k, pending)
	}
}

// TestProtectionWaitsForRestore has a node that reports room, because its workloads are missing.
func TestProtectionWaitsForRestore(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": `"kubernetes": {}`})
	for _, stage := range []struct {
		recovered int64
		job       api.BackupJob
		protected bool
	}{
		{},
		{recovered: 1, job: api.BackupJob{State: api.Running, Released: true}},
		{recovered: 1, job: api.BackupJob{State: api.Done, Released: true}, protected: true},
	} {
		s.update(func(tx *store.Tx) {
			store.Placements().Put(tx, &api.Placement{Emptied: 1})
			store.DataBackups().PutAs(tx, store.DataBackupKind, &api.DataBackupStatus{Recovered: stage.recovered})
			store.DataRestores().PutAs(tx, "1", &stage.job)
		})
		s.run(time.Hour)
		var pending []api.Operation
		s.update(func(tx *store.Tx) { pending = PendingDefaults(tx) })
		k := s.has("c").Kubernetes
		if (k.ProtectHosts != nil) != stage.protected || (pending == nil) != stage.protected {
			t.Errorf("%+v: the controller has %+v, and the site waits for %+v", stage, k, pending)
		}
	}
}

// TestAuditLasts counts only the time in which a controller of this release is active, and the hosts audit.
func TestAuditLasts(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	s.run(time.Hour)
	if !strings.Contains(s.alarm(), "starting to audit") {
		t.Errorf("the alarm is %q", s.alarm())
	}
	denials := []api.FirewallDenial{
		{Source: "192.0.2.7", Protocol: "tcp", Port: 9100, Packets: 4},
		{Source: "192.0.2.8", Protocol: "gre", Packets: 1},
	}
	s.statuses = map[string]api.FirewallStatus{"c": {Mode: spec.FirewallAudit, Denials: denials}} // open connections
	s.run(time.Hour)
	s.statuses["c"] = api.FirewallStatus{Mode: spec.FirewallAudit} // the host has restarted
	s.clock = s.clock.Add(10 * auditPeriod)
	s.restart()
	s.run(time.Hour)
	if !strings.HasSuffix(s.alarm(), "will deny 192.0.2.7 to 9100/tcp; 192.0.2.8 to gre") {
		t.Errorf("the alarm is %q", s.alarm())
	}
	s.edit(`{"firewall": {"rules": {"metrics": {"port": "9100", "from": ["192.0.2.7"]}}}}`)
	s.run(time.Hour)
	if !strings.HasSuffix(s.alarm(), "will deny 192.0.2.8 to gre") {
		t.Errorf("with a rule, the alarm is %q", s.alarm())
	}
	s.statuses["c"] = api.FirewallStatus{Mode: spec.FirewallOff}
	s.run(auditPeriod)
	if !strings.Contains(s.alarm(), "waits for c to load") {
		t.Errorf("without rules, the alarm is %q", s.alarm())
	}
	s.statuses["c"] = api.FirewallStatus{Mode: spec.FirewallAudit}
	s.run(auditPeriod - 5*time.Hour)
	s.expectModes("c=audit")
	s.run(time.Hour)
	s.expectModes("c=enforce")
	if events := s.events(); len(s.has("c").Firewall.Rules) != 1 || !strings.HasSuffix(events[1], "192.0.2.8 to gre") {
		t.Errorf("the events are %q, and the firewall %+v", events, s.has("c").Firewall)
	}
}

func TestChoicesDuringAudit(t *testing.T) {
	withMode := func(mode string) func(*spec.SiteConfig) {
		return func(c *spec.SiteConfig) { c.Firewall = &spec.Firewall{Mode: mode} }
	}
	for name, test := range map[string]struct {
		act      func(*oldSite)
		now, end string
	}{
		"chooses audit": {func(s *oldSite) {
			plan, err := s.PlanSite(t.Context(), s.choosingAudit())
			if err != nil || !slices.Equal(plan.Removes, []string{"firewall.enforce"}) {
				t.Errorf("the plan is %+v, %v", plan, err)
			}
			if _, err := s.ChangeSite(t.Context(), ann, s.choosingAudit()); err != nil {
				t.Error(err)
			}
		}, "audit", "audit"},
		"applies an export": {func(s *oldSite) { s.edit(`{"firewall": {"mode": "audit"}}`) }, "audit", "enforce"},
		"restores a backup with 0.4": {func(s *oldSite) {
			s.editWithFourth(func(c *spec.SiteConfig) { c.DNS = servers("10.0.0.1") })
			s.update(func(tx *store.Tx) { migrationRecords().Delete(tx, siteID) })
		}, "audit", "enforce"},
		"chooses audit and restores a backup with 0.4": {func(s *oldSite) {
			s.editWithFourth(withMode(spec.FirewallEnforce))
			s.editWithFourth(withMode(spec.FirewallAudit))
			s.update(func(tx *store.Tx) { migrationRecords().Delete(tx, siteID) })
		}, "audit", "audit"},
		"sets off": {func(s *oldSite) { s.edit(`{"firewall": {"mode": "off"}}`) }, "off", "off"},
		"unsets":   {func(s *oldSite) { s.edit(`{"firewall": null}`) }, "audit", "enforce"},
		"puts rules without a mode": {func(s *oldSite) {
			s.wantOfSite(func(c *spec.SiteConfig) { c.Firewall = &spec.Firewall{Storage: servers("hosts")} }, "")
		}, "audit", "enforce"},
		"restores the first revision": {func(s *oldSite) {
			history, _ := s.History(t.Context())
			if _, err := s.Restore(t.Context(), ann, history.Items[1].Revision); err != nil {
				t.Error(err)
			}
		}, "audit", "enforce"},
		"returns to audit with 0.4": {func(s *oldSite) {
			s.editWithFourth(withMode(spec.FirewallEnforce))
			s.editWithFourth(withMode(spec.FirewallAudit))
		}, "audit", "audit"},
		"removes the section with 0.4": {func(s *oldSite) {
			s.editWithFourth(func(c *spec.SiteConfig) { c.Firewall = nil })
		}, "audit", "enforce"},
		"is only an operator": {func(s *oldSite) {
			want := s.choosingAudit()
			if _, err := s.ChangeSite(t.Context(), store.Actor{Role: "operator"}, want); !api.Denied.In(err) {
				t.Errorf("an operator cancels the enforcement: %v", err)
			}
		}, "audit", "enforce"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOldSite(t, map[string]string{"c": "", "w": ""})
			s.run(time.Hour)
			test.act(s)
			s.run(time.Hour)
			s.expectModes("c="+test.now, "w="+test.now)
			if (s.alarm() != "") != (test.end == "enforce") {
				t.Errorf("the alarm is %q", s.alarm())
			}
			s.run(auditPeriod)
			s.expectModes("c="+test.end, "w="+test.end)
		})
	}
}

// TestOldFileAfterMigration replaces the configuration with a file that has none of the migrated settings.
func TestOldFileAfterMigration(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": `"kubernetes": {}`})
	s.run(time.Hour)
	have, _ := s.ShowSite(t.Context(), 0)
	want := siteWith(t, `"kubernetes": {}`)
	want.ClearSections(have)
	const omitted = "kubernetes.nodePortAddresses,kubernetes.podSecurity"
	_, ofSite := s.ChangeSite(t.Context(), ann, want, ConfirmedRemovals(""))
	_, ofHost := s.Change(t.Context(), ann, "c", want.Host(), ConfirmedRemovals(""))
	for _, err := range []error{ofSite, ofHost} {
		if !api.Conflict.In(err) || !strings.Contains(err.Error(), "confirmRemoval="+omitted) {
			t.Errorf("without confirmation: %v", err)
		}
	}
	if _, err := s.ChangeSite(t.Context(), ann, want, ConfirmedRemovals(omitted)); err != nil {
		t.Fatal(err)
	}
	const defaults = `"networkDefaults": "netplan", "diskEncryption": "auto", "firewall": {"mode": "audit"},
		"kubernetes": {"podSecurity": "baseline", "nodePortAddresses": "all", "protectHosts": true,
		"strictIngress": true}`
	if got := s.has("c").Site(); !same(got, siteWith(t, defaults)) {
		t.Errorf("the host has %v", toDocument(got))
	}
	s.run(auditPeriod)
	s.edit(`{"firewall": {"mode": "off"}, "diskEncryption": "off"}`)
	s.wantOfSite(func(c *spec.SiteConfig) { c.Firewall = &spec.Firewall{} }, "") // as a client of release 0.4 unsets it
	s.edit(`{"diskEncryption": null}`)
	if c := s.has("c"); c.Firewall == nil || c.Firewall.Mode != spec.FirewallEnforce || !c.EncryptsDisks() {
		t.Errorf("after unset, the host has %v", toDocument(c))
	}
}

// TestOldBackupDuringAudit restores a backup from before the migration, with and without the site's store.
func TestOldBackupDuringAudit(t *testing.T) {
	hosts := map[string]string{"c": `"kubernetes": {}`, "w": `"kubernetes": {}`}
	now := newOldSite(t, hosts)
	now.run(time.Hour)
	merged := newOldSite(t, hosts)
	repaired := newOldSite(t, hosts)
	for range 30 { // a restored store continues above the current revision
		merged.update(func(tx *store.Tx) { tx.Audit(ann, "restore site", "site/lab", "") })
	}
	if err := now.store.View(t.Context(), func(tx *store.Tx) error {
		_, err := merged.Merge(t.Context(), tx, ann)
		return cmp.Or(err, repaired.KeepAccess(t.Context(), ann, now.ReadAccess(tx)))
	}); err != nil {
		t.Fatal(err)
	}
	if k := merged.has("w").Kubernetes; k.StrictIngress == nil {
		t.Errorf("the restore suspends the safeguards: %+v", k)
	}
	for _, s := range []*oldSite{merged, repaired} {
		s.run(time.Hour)
		s.expectModes("c=audit", "w=audit")
		s.run(auditPeriod)
		s.expectModes("c=enforce", "w=enforce")
		if k := s.has("w").Kubernetes; k.StrictIngress == nil || k.PodSecurity != spec.Privileged {
			t.Errorf("the restored cluster has %+v", k)
		}
	}
}

func TestExportAfterAuditNeedsConfirmation(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	s.run(auditPeriod)
	s.expectModes("c=enforce")
	have, _ := s.ShowSite(t.Context(), 0)
	want, _ := have.Patched([]byte(`{"firewall": {"mode": "audit"}}`))
	if _, err := s.ChangeSite(t.Context(), ann, want, ConfirmedRemovals("")); !api.Conflict.In(err) {
		t.Errorf("without confirmation: %v", err)
	}
}

// TestOwnAuditOfHost changes hosts whose own mode equals that of the site during its audit.
func TestOwnAuditOfHost(t *testing.T) {
	const own = `"firewall": {"mode": "audit"}`
	s := newOldSite(t, map[string]string{"c": "", "keeps": own, "follows": own})
	s.run(time.Hour)
	want := s.has("keeps")
	want.DNS = servers("10.0.0.1")
	_, errChange := s.Change(t.Context(), ann, "keeps", want)
	_, errFollow := s.Follow(t.Context(), ann, "follows", []string{"firewall"})
	if err := cmp.Or(errChange, errFollow); err != nil {
		t.Fatal(err)
	}
	s.run(auditPeriod)
	s.expectModes("c=enforce", "keeps=audit", "follows=enforce")
}

// setMode does what roost host config set HOST firewall.mode=MODE does.
func (s *oldSite) setMode(by store.Actor, host, mode, confirmed string) error {
	want := s.has(host)
	want.Firewall = &spec.Firewall{Mode: mode, ModeNamed: true}
	_, err := s.Change(s.t.Context(), by, host, want, ConfirmedRemovals(confirmed))
	return err
}

func TestHostChoosesAudit(t *testing.T) {
	const off = `"firewall": {"mode": "off"}`
	for name, end := range map[string]func(*oldSite){
		"the week ends":     func(s *oldSite) { s.run(auditPeriod) },
		"an admin enforces": func(s *oldSite) { s.edit(`{"firewall": {"mode": "enforce"}}`) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newOldSite(t, map[string]string{"c": "", "chooses": "", "repeats": "", "off": off, "follows": off})
			s.run(time.Hour)
			if err := s.setMode(ann, "c", "audit", ""); !api.Conflict.In(err) {
				t.Errorf("without confirmation: %v", err)
			}
			if err := s.setMode(store.Actor{Role: "operator"}, "c", "audit", "firewall.enforce"); !api.Denied.In(err) {
				t.Errorf("as an operator: %v", err)
			}
			errChoose := s.setMode(ann, "chooses", "audit", "firewall.enforce")
			errOff := s.setMode(ann, "off", "audit", "")
			_, errRepeat := s.Change(t.Context(), ann, "repeats", s.has("repeats"))
			_, errFollow := s.Follow(t.Context(), ann, "follows", []string{"firewall"})
			if err := cmp.Or(errChoose, errOff, errRepeat, errFollow); err != nil {
				t.Fatal(err)
			}
			end(s)
			s.expectModes("c=enforce", "chooses=audit", "repeats=enforce", "off=audit", "follows=enforce")
		})
	}
}

// TestAuditOfSingleHosts has hosts without a firewall in a site that enforces. One of them is reinstalled.
func TestAuditOfSingleHosts(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": `"firewall": {"mode": "enforce"}`, "a": "", "b": ""})
	s.run(time.Hour)
	if !strings.HasPrefix(s.alarm(), "the firewall of a, b will be enforced") {
		t.Errorf("the alarm is %q", s.alarm())
	}
	if err := s.setMode(ann, "a", "audit", "firewall.enforce"); err != nil {
		t.Fatal(err)
	}
	s.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "b")
		c := store.Configs().Get(tx, "b")
		overrides := store.Differences().Get(tx, "b")
		store.Forget(tx, "b")
		h.ID = "new"
		store.Hosts().Put(tx, h)
		store.FirstConfig(tx, h.ID, c)
		store.SetOverrides(tx, h.ID, overrides)
	})
	s.run(time.Hour)
	if !strings.HasPrefix(s.alarm(), "the firewall of b will be enforced") {
		t.Errorf("after the reinstallation, the alarm is %q", s.alarm())
	}
	s.run(auditPeriod)
	s.expectModes("c=enforce", "a=audit", "new=enforce")
}

func TestScanDisplacesNoClient(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	s.run(time.Hour)
	observe := func(denials ...api.FirewallDenial) {
		s.statuses = map[string]api.FirewallStatus{"c": {Mode: spec.FirewallAudit, Denials: denials}}
		s.run(time.Hour)
	}
	var scan []api.FirewallDenial
	for n := range 2 * maxObserved {
		scan = append(scan, api.FirewallDenial{Source: "192.0.2.1", Protocol: "tcp", Port: 1000 + n, Packets: 5})
	}
	open := api.FirewallDenial{Source: "192.0.2.1", Protocol: "tcp", Port: 9100, Packets: 1, Connected: true}
	observe(scan...)
	observe(open, api.FirewallDenial{Source: "192.0.2.8", Protocol: "udp", Port: 161, Packets: 1})
	open.Connected = false
	observe(append(scan, open)...)
	if text := s.alarm(); !strings.Contains(text, "9100/tcp") || !strings.Contains(text, "192.0.2.8 to 161/udp") {
		t.Errorf("the alarm is %q", text)
	}
}

func TestEarlierHostBlocksMigration(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": "", "w": ""})
	expect := func(step string, blocked bool) {
		t.Helper()
		s.run(time.Hour)
		s.update(func(tx *store.Tx) {
			list := PendingDefaults(tx)
			if len(list) != 1 || !strings.HasSuffix(list[0].Step, step) || (list[0].Blocker != "") != blocked {
				t.Errorf("the site waits for %+v, want %s", list, step)
			}
		})
	}
	s.report("w", func(h *api.Host) {
		h.Level = 0
		h.Software.Running = &api.Release{Name: "other"}
	})
	expect("waits for w", true)
	s.update(func(tx *store.Tx) { store.Updates().Put(tx, &api.Update{ID: "1", State: api.Running}) })
	expect("waits for update 1", false)
}

// TestStartOfAudit has hosts that load their rules in turns.
func TestStartOfAudit(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": "", "w": "", "offline": ""})
	s.report("offline", func(h *api.Host) { h.Availability = api.Offline })
	step := func(want string, wantWrite bool) {
		t.Helper()
		before, _ := s.History(t.Context())
		s.run(10 * time.Second)
		after, _ := s.History(t.Context())
		if text := s.alarm(); !strings.Contains(text, want) || (after.Revision != before.Revision) != wantWrite {
			t.Errorf("the alarm is %q, want %q; revisions %d and %d", text, want, before.Revision, after.Revision)
		}
	}
	step("starting to audit", true)
	denials := []api.FirewallDenial{{Source: "192.0.2.7", Protocol: "tcp", Port: 9100, Packets: 4}}
	s.statuses = map[string]api.FirewallStatus{"c": {Mode: spec.FirewallAudit, Denials: denials}}
	step("starting to audit", false)
	s.statuses["w"] = api.FirewallStatus{Mode: spec.FirewallOff}
	step("starting to audit", false)
	s.statuses["w"] = api.FirewallStatus{Mode: spec.FirewallAudit}
	step("will deny 192.0.2.7 to 9100/tcp", true)
	step("will deny 192.0.2.7 to 9100/tcp", false)
}

func TestAuditReportsObservedTime(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	s.statuses = map[string]api.FirewallStatus{"c": {Mode: spec.FirewallAudit}}
	for _, step := range []struct {
		period time.Duration
		want   string
	}{
		{time.Second, "less than an hour"}, {time.Hour, "the first hour"}, {3 * time.Hour, "the first 3 hours"},
		{19 * time.Hour, "the first 3 hours"}, {time.Hour, "the first day"}, {60 * time.Hour, "the first 3 days"},
	} {
		s.run(step.period)
		text := s.alarm()
		if !strings.HasSuffix(text, "; in "+step.want+" of the audit, it would have denied nothing") {
			t.Errorf("the alarm is %q, want %s", text, step.want)
		}
	}
}

func TestPlanExplainsUnsetDuringAudit(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	s.run(time.Hour)
	expect := func(request string, plan *api.ConfigPlan, err error, command string) {
		t.Helper()
		want := command + " firewall.mode=enforce."
		if err != nil || len(plan.Warnings) != 1 || !strings.HasSuffix(plan.Warnings[0], want) {
			t.Errorf("%s: the plan is %+v, %v", request, plan, err)
		}
	}
	s.edit(`{"firewall": {"storage": ["hosts"]}}`) // a client enforces a section that loses its last field
	have, _ := s.ShowSite(t.Context(), 0)
	for _, path := range []string{"firewall", "firewall.mode"} {
		want, _ := s.ShowSite(t.Context(), 0)
		want.Firewall = new(*want.Firewall)
		if err := specdocument.Unset(want, path); err != nil {
			t.Fatal(err)
		}
		plan, err := s.PlanSite(t.Context(), want.AsEditOf(have))
		expect("unset "+path, plan, err, "roost site config set")
	}
	want, _ := have.Patched([]byte(`{"firewall": null}`))
	plan, err := s.PlanSite(t.Context(), want)
	expect("a file", plan, err, "roost site config set")
	ofHost, _ := s.has("c").Patched([]byte(`{"firewall": null}`))
	plan, err = s.Plan(t.Context(), "c", ofHost)
	expect("a host's file", plan, err, "roost host config set c")
	if plan, err := s.PlanSite(t.Context(), have); err != nil || len(plan.Warnings) > 0 {
		t.Errorf("an export has the plan %+v, %v", plan, err)
	}
}

func TestCancellationIsLogged(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": "", "w": ""})
	s.run(time.Hour)
	errHost := s.setMode(ann, "w", "audit", "firewall.enforce")
	_, errSite := s.ChangeSite(t.Context(), ann, s.choosingAudit())
	var count int
	s.update(func(tx *store.Tx) {
		for _, r := range store.Records().Before(tx, "", "", 100) {
			count += strings.Count(r.Detail, "cancels the enforcement")
		}
	})
	if err := cmp.Or(errHost, errSite); err != nil || count != 2 {
		t.Errorf("%d events, %v", count, err)
	}
}

func TestFirstRevisionKeepsItsTime(t *testing.T) {
	s := newOldSite(t, map[string]string{"c": ""})
	created := time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC)
	s.report("c", func(h *api.Host) { h.FirstSeen = created })
	for _, when := range []string{"before", "after"} {
		history, _ := s.History(t.Context())
		if first := history.Items[len(history.Items)-1]; !first.Time.Equal(created) {
			t.Errorf("%s the migration, the first revision is %+v", when, first)
		}
		s.run(time.Hour)
	}
}
