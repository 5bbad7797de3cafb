package config

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
	"roost/test/scenario"
)

// oldCluster returns the former defaults of a cluster that release 0.2 created.
func oldCluster() spec.Kubernetes {
	return spec.Kubernetes{
		PodSecurity: spec.Privileged, NodePortAddresses: spec.PrimaryAddress,
		ProtectHosts: new(false), StrictIngress: new(false),
	}
}

// factsOf returns a site that is ready, with a host for each configuration.
func factsOf(t *testing.T, site string, hosts ...string) *migrationFacts {
	t.Helper()
	f := &migrationFacts{
		revision: 10, site: siteWith(t, site), record: migrationRecord{Schema: 1}, committed: true,
		wouldDeny: func(*spec.Config, api.FirewallDenial) bool { return true },
	}
	for i, fields := range hosts {
		name := fmt.Sprint("h", i)
		f.hosts = append(f.hosts, migrant{
			Host: &api.Host{ID: name, Name: name, Phase: api.InService}, config: siteWith(t, fields).Host(),
		})
	}
	return f
}

// after returns the facts that follow a step, without a sample.
func (f *migrationFacts) after(step migrationStep) *migrationFacts {
	next := *f
	next.site = step.site
	next.record = step.record
	next.hosts = slices.Clone(f.hosts)
	next.sample = nil
	for i := range next.hosts {
		next.hosts[i].config = step.hosts[i]
	}
	return &next
}

func TestMigrationStep(t *testing.T) {
	const (
		current  = `"networkDefaults": "netplan", "diskEncryption": "auto", `
		enforced = current + `"firewall": {"mode": "enforce"}`
		audited  = current + `"firewall": {"mode": "audit"}`
		cluster  = enforced + `, "kubernetes": {}`
		written  = "kubernetes.nodePortAddresses=primary kubernetes.podSecurity=privileged "
	)
	old := func(f *migrationFacts) { f.former = oldCluster() }
	blocked := func(blocker api.ProtectionBlocker, awaits bool) func(*migrationFacts) {
		return func(f *migrationFacts) {
			f.former = oldCluster()
			f.awaitsChecks = awaits
			f.hosts[0].ProtectionBlocker = blocker
		}
	}
	due := func(change func(*migrationFacts)) func(*migrationFacts) {
		return func(f *migrationFacts) {
			f.record = migrationRecord{Schema: 1, Revision: 5, Audit: &firewallAudit{Site: true, Elapsed: auditPeriod}}
			change(f)
		}
	}
	toCeph := func(packets uint64, seen time.Duration) func(*migrationFacts) {
		return due(func(f *migrationFacts) {
			d := api.FirewallDenial{Source: "192.0.2.7", Protocol: "tcp", Port: 3300, Packets: packets}
			f.record.Audit.Denials = []observedDenial{{d, "h0", seen}}
		})
	}
	none := func(*migrationFacts) {}
	for name, test := range map[string]struct {
		site, host         string // the host has the site's settings unless it has its own
		change             func(*migrationFacts)
		wantSite, wantHost string // written values; the host's are the site's unless they are given, or "-"
		audit              bool
		pending            string
	}{
		"new site":      {site: cluster, change: none},
		"old site":      {change: none, wantSite: "diskEncryption=auto firewall.mode=audit", audit: true},
		"not committed": {change: func(f *migrationFacts) { f.committed = false }, pending: "waits for h0"},
		"update runs":   {change: func(f *migrationFacts) { f.update = "u1" }, pending: "waits for update u1"},
		"nothing waits": {site: cluster, change: func(f *migrationFacts) { f.committed = false }},
		"opted out": {
			site: `"diskEncryption": "off", "firewall": {"mode": "off"}, "kubernetes": {"podSecurity": "baseline",
				"nodePortAddresses": "all", "protectHosts": false, "strictIngress": false}`, change: old,
		},
		"old cluster": {
			site: cluster, change: old,
			wantSite: written + "kubernetes.protectHosts=true kubernetes.strictIngress=true",
		},
		"full node": {
			site: cluster, change: blocked(api.ProtectionRequests, true),
			wantSite: written + "kubernetes.strictIngress=true", pending: "the pods on h0 request memory",
		},
		"pod with a hostPort": {
			site: cluster, wantSite: written + "kubernetes.strictIngress=true", pending: "pod shop/dns has a hostPort",
			change: func(f *migrationFacts) {
				blocked(api.ProtectionHostPort, true)(f)
				f.hosts[0].ProtectionPod = "shop/dns"
			},
		},
		"node is about to check": {site: cluster, change: blocked(api.ProtectionUnchecked, true)},
		"node never checks": {
			site: cluster, change: blocked(api.ProtectionUnchecked, false),
			wantSite: written + "kubernetes.strictIngress=true", pending: "h0 is locked",
		},
		"host has rolled back": {
			change: func(f *migrationFacts) {
				f.hosts[0].Config = 3
				f.hosts[0].ConfigError = "rolled back"
			},
			pending: "h0 has confirmed",
		},
		"host hides the firewall": {
			site: enforced, host: `"dns": []`, change: none,
			wantHost: "diskEncryption=auto firewall.mode=audit", audit: true,
		},
		"host has only rules": {
			host: `"diskEncryption": "off", "firewall": {"storage": ["hosts"]}`, change: none,
			wantSite: "diskEncryption=auto firewall.mode=audit", wantHost: "-", audit: true,
		},
		"section removed after a rollback": {
			site: current + `"dns": []`, change: func(f *migrationFacts) { f.record.Revision = 5 },
			wantSite: "firewall.mode=audit", audit: true,
		},
		"audit ends": {site: audited, change: due(none), wantSite: "firewall.mode=enforce"},
		"audit is early": {
			site: audited, change: due(func(f *migrationFacts) { f.record.Audit.Elapsed-- }), audit: true,
		},
		"audit ends during an update": {
			site: audited, change: due(func(f *migrationFacts) { f.update = "u1" }), audit: true, pending: "update u1",
		},
		"admin has chosen off":        {site: current + `"firewall": {"mode": "off"}`, change: due(none)},
		"admin has returned to audit": {site: audited, change: due(func(f *migrationFacts) { f.modeChanged = true })},
		"host has its own audit": {
			site: audited, change: due(func(f *migrationFacts) { f.hosts[0].ownMode = true }),
			wantSite: "firewall.mode=enforce", wantHost: "-",
		},
		"Ceph has a client": {site: audited, change: toCeph(500, auditPeriod), audit: true},
		"Ceph had a client": {site: audited, change: toCeph(500, time.Hour), wantSite: "firewall.mode=enforce"},
		"Ceph was scanned":  {site: audited, change: toCeph(3, auditPeriod), wantSite: "firewall.mode=enforce"},
	} {
		if test.host == "" {
			test.host = test.site
		}
		if test.wantHost == "" {
			test.wantHost = test.wantSite
		}
		f := factsOf(t, test.site, test.host)
		test.change(f)
		step := f.decide()
		site := strings.Join(writtenValues(f.site, step.site), " ")
		host := strings.Join(writtenValues(f.hosts[0].config, step.hosts[0]), " ")
		if site != test.wantSite || host != strings.Trim(test.wantHost, "-") {
			t.Errorf("%s: the site gets %q, and the host %q", name, site, host)
		}
		pending := step.record.Pending
		if (step.record.Audit != nil) != test.audit || (len(pending) > 0) != (test.pending != "") ||
			!strings.Contains(fmt.Sprint(pending), test.pending) {
			t.Errorf("%s: the record is %+v", name, step.record)
		}
	}
}

// randomSettings returns the fields of a stored configuration of any age.
func randomSettings(random *rand.Rand) string {
	some := func(choices ...[]string) string {
		var fields []string
		for _, values := range choices {
			if i := random.IntN(2 * len(values)); i < len(values) {
				fields = append(fields, values[i])
			}
		}
		return strings.Join(fields, ", ")
	}
	kubernetes := some(
		[]string{`"podSecurity": "restricted"`, `"podSecurity": "privileged"`},
		[]string{`"nodePortAddresses": "all"`}, []string{`"protectHosts": false`, `"protectHosts": true`},
		[]string{`"strictIngress": false`, `"strictIngress": true`})
	return some(
		[]string{`"kubernetes": {` + kubernetes + `}`}, []string{`"networkDefaults": "netplan"`},
		[]string{`"diskEncryption": "off"`, `"diskEncryption": "required"`},
		[]string{`"network": {"ethernets": {"eno1": {"dhcp4": true}}}`},
		[]string{`"firewall": {"mode": "off"}`, `"firewall": {"mode": "audit"}`, `"firewall": {"storage": ["hosts"]}`})
}

// TestMigrationProperties migrates random sites to the end of their audit.
func TestMigrationProperties(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	for range 500 {
		texts := []string{randomSettings(random), randomSettings(random), randomSettings(random)}
		first := factsOf(t, texts[0], texts...)
		first.former = oldCluster()
		isFull := random.IntN(2) == 0
		for _, h := range first.hosts {
			h.ProtectionBlocker = map[bool]api.ProtectionBlocker{true: api.ProtectionUsage}[isFull]
		}
		snapshot := func() string {
			text, _ := json.Marshal([]any{first.site, first.hosts[0].config, first.hosts[1].config, first.record})
			return string(text)
		}
		before := snapshot()
		migrated := first.after(first.decide())
		if snapshot() != before {
			t.Fatalf("%q: the decision changes its facts", texts)
		}
		if again := migrated.decide(); again.changesSettings(migrated) ||
			!reflect.DeepEqual(again.record, migrated.record) {
			t.Fatalf("%q: the second step makes %+v of %+v", texts, again.record, migrated.record)
		}
		migrated.sample = &auditSample{elapsed: auditPeriod - 1}
		if migrated.decide().changesSettings(migrated) {
			t.Fatalf("%q: the audit ends early", texts)
		}
		migrated.sample.elapsed++
		last := migrated.after(migrated.decide())
		for i, h := range first.hosts {
			was := h.config
			is := migrated.hosts[i].config
			end := last.hosts[i].config
			values := patch.Flatten(toDocument(end))
			for path, value := range patch.Flatten(toDocument(was)) {
				if _, isSection := value.(document); !isSection && !reflect.DeepEqual(value, values[path]) {
					t.Fatalf("%q: %s of host %d changes to %v", texts, path, i, values[path])
				}
			}
			k := is.Kubernetes
			switch {
			case !was.SameLinks(end) || end.HasLegacyNetwork():
				t.Fatalf("%q: the links of host %d change, or keep the legacy form", texts, i)
			case is.Firewall.IsEmpty() || is.DiskEncryption == "" ||
				k != nil && (k.PodSecurity == "" || k.NodePortAddresses == "" || k.StrictIngress == nil):
				t.Fatalf("%q: host %d has an absent value in %v", texts, i, toDocument(is))
			case was.Firewall.IsEmpty() && is.Firewall.EffectiveMode() == spec.FirewallEnforce:
				t.Fatalf("%q: host %d enforces without an audit", texts, i)
			case was.Firewall.IsEmpty() && first.site.Firewall.IsEmpty() && end.Firewall.Mode != spec.FirewallEnforce:
				t.Fatalf("%q: host %d ends without a firewall", texts, i)
			case k != nil && isFull && was.Kubernetes.ProtectHosts == nil && k.ProtectHosts != nil && *k.ProtectHosts:
				t.Fatalf("%q: the full host %d reserves memory", texts, i)
			case k != nil && !isFull && k.ProtectHosts == nil:
				t.Fatalf("%q: host %d has room, and still waits", texts, i)
			}
		}
	}
}

func TestAuditFitsIntoAlarm(t *testing.T) {
	audit := &firewallAudit{Elapsed: auditPeriod}
	for n := range maxObserved {
		source := fmt.Sprintf("2001:db8:1234:5678:9abc:def0:1234:%x", 0x1000+n/3)
		d := api.FirewallDenial{Source: source, Protocol: "tcp", Port: 3300 + n, Packets: 1000}
		audit.Denials = append(audit.Denials, observedDenial{FirewallDenial: d, Seen: auditPeriod})
		audit.Hosts = append(audit.Hosts, fmt.Sprint("worker-", n))
	}
	if text := audit.describe(time.Time{}); len(text) > 500 || !strings.HasSuffix(text, " more") {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}
