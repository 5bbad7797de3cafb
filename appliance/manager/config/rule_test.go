package config

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	configfile "roost/appliance/spec/document"
	"roost/appliance/spec/patch"
	"roost/appliance/store"
	"roost/test/scenario"
)

// sampleSettings are pairs of a path and a value, from which the random inputs are made.
func sampleSettings() [][2]string {
	return [][2]string{
		{"dns", "[10.0.0.1]"}, {"dns", "[10.0.0.2, 10.0.0.3]"}, {"ntp", "[a.example]"}, {"timeZone", "UTC"},
		{"authorizedKeys", "[" + annKey + "]"}, {"diskEncryption", "required"},
		{"diskEncryption", "auto"},
		{"firewall.mode", "audit"}, {"firewall.mode", "off"}, {"firewall.management", "[192.0.2.0/24]"},
		{"firewall.rules.web", "{port: 80, from: [any]}"}, {"network.ethernets.eno1", "{dhcp4: true}"},
		{"kubernetes.podSecurity", "baseline"}, {"kubernetes.kubelet.maxPods", "50"}, {"kubernetes.podMTU", "1400"},
		{"ceph", "{copies: 1, disks: [{path: /dev/disk/by-id/a}]}"}, {"ceph.files", "true"},
		{"openstack.region", "north"},
		{"proxy", "{url: 'http://p.example', username: u, password: secret}"}, {"proxy.noProxy", "[a.example]"},
		{"fencing.lease", "false"}, {"fencing.silence", "20s"}, {"services.web.standby", "1"},
		{"updates.rate", "2Mbit"}, {"updates.window", "{from: '22:00', to: '04:00'}"},
		{"backup.directory", "/var/lib/roost/control/a"}, {"backup.data.directory", "/var/lib/roost/control/b"},
		{"backup.s3", "{endpoint: 'https://s3.example', bucket: one, prefix: a/, accessKey: k, password: secret}"},
		{"backup.smb", "{server: nas, share: s, username: u, password: secret}"}, {"backup.data.at", "'23:00'"},
	}
}

// input names one setting, and sets or removes it.
type input struct{ path, value string }

func randomInput(random *rand.Rand) input {
	sample := sampleSettings()[random.IntN(len(sampleSettings()))]
	if random.IntN(4) > 0 {
		return input{sample[0], sample[1]}
	}
	steps := strings.Split(sample[0], ".")
	return input{strings.Join(steps[:1+random.IntN(len(steps))], "."), "null"}
}

// names reports whether the input names a setting, a section around it, or another option of the same choice.
func (in input) names(path string) bool {
	choice := strings.NewReplacer(".s3", ".directory", ".smb", ".directory")
	return strings.HasPrefix(choice.Replace(path)+".", choice.Replace(in.path)+".")
}

// editable is a *spec.SiteConfig or a *spec.Config.
type editable[T any] interface {
	*T
	Patched([]byte) (*T, error)
	AsEditOf(*T) *T
}

// requestFor returns the request that a client makes of an input: from a partial file, or from a form or set.
func requestFor[T any, P editable[T]](have *T, in input, asFile bool) (*T, error) {
	if asFile {
		file := "{" + strings.ReplaceAll(in.path, ".", ": {") + ": " + in.value
		changes, err := configfile.ReadPatch[T]([]byte(file + strings.Repeat("}", strings.Count(in.path, ".")+1)))
		if err != nil {
			return nil, err
		}
		return P(have).Patched(changes)
	}
	want := new(T)
	text, err := json.Marshal(have)
	if err = cmp.Or(err, json.Unmarshal(text, want)); err != nil {
		return nil, err
	}
	if in.value == "null" {
		err = configfile.Unset(want, in.path)
	} else {
		err = configfile.SetFromFile(want, in.path, []byte(strings.Trim(in.value, "'")))
	}
	return P(want).AsEditOf(have), err
}

// settingsOf returns the values of a stored configuration by their paths, with the default mode of the firewall.
func settingsOf(config any, firewall *spec.Firewall) patch.Object {
	values := patch.Flatten(toDocument(config))
	if !firewall.IsEmpty() {
		values["firewall.mode"] = firewall.EffectiveMode()
	}
	for path, value := range values {
		if _, isEmptySection := value.(document); isEmptySection {
			delete(values, path)
		}
	}
	return values
}

// guarded returns the protections in effect, which only a confirmed change may end.
func guarded(s *spec.Shared) (names []string) {
	for name, inEffect := range map[string]bool{
		"kubernetes":          s.Kubernetes != nil,
		"ceph":                s.Ceph != nil,
		"openstack":           s.OpenStack != nil,
		"firewall":            s.Firewall.EffectiveMode() != spec.FirewallOff,
		"enforcement":         s.Firewall.EffectiveMode() == spec.FirewallEnforce,
		"encryption":          s.EncryptsDisks(),
		"required encryption": s.DiskEncryption == spec.EncryptionRequired,
		"authorizedKeys":      len(s.AuthorizedKeys) > 0,
	} {
		if inEffect {
			names = append(names, name)
		}
	}
	return names
}

// guardedOfSite is [guarded] with the backup targets.
func guardedOfSite(site *spec.SiteConfig) []string {
	names := guarded(&site.Shared)
	if site.Backup != nil {
		names = append(names, "backups in "+site.Backup.Place())
	}
	if site.SavesData() {
		names = append(names, "data in "+site.DataBackup().Target().Place())
	}
	return names
}

// stored returns the settings, with their passwords, and the guarded ones, of the site and of each host.
func (o *town) stored() (map[string]patch.Object, map[string][]string) {
	settings := map[string]patch.Object{}
	inEffect := map[string][]string{}
	o.update(func(tx *store.Tx) {
		site := o.Site(tx).Config
		settings["site"] = settingsOf(site, site.Firewall)
		inEffect["site"] = guardedOfSite(site)
		for _, c := range store.Configs().List(tx) {
			settings[c.Hostname] = settingsOf(c, c.Firewall)
			inEffect[c.Hostname] = guarded(&c.Shared)
		}
	})
	return settings, inEffect
}

// TestOnlyNamedSettingsChange applies random partial files, edits and restored revisions, as each role.
func TestOnlyNamedSettingsChange(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {}})
	_, err := o.change(func(c *spec.SiteConfig) { c.SearchDomains = servers("a.example") })
	if err != nil {
		t.Fatal(err)
	}
	before, guardedBefore := o.stored()
	var accepted int
	for range 200 {
		role := []string{"admin", "admin", "admin", "operator", ""}[random.IntN(5)]
		by := store.Actor{Name: "operator/x", Role: role}
		in := randomInput(random)
		confirmed := random.IntN(2) == 0
		check := ConfirmedRemovals("")
		if confirmed {
			check = func(*api.ConfigPlan) error { return nil }
		}
		site, _ := o.ShowSite(t.Context(), 0)
		scope := "site"
		named := in.names
		switch kind, asFile := random.IntN(8), random.IntN(2) == 0; {
		case kind == 0:
			history, _ := o.History(t.Context())
			revision := history.Items[random.IntN(len(history.Items))].Revision
			in = input{}
			earlier, _ := o.ShowSite(t.Context(), revision)
			sections := diff(toDocument(site), toDocument(earlier))
			named = func(path string) bool { // hosts also lose their overrides of a removed section
				top, _, _ := strings.Cut(path, ".")
				_, differs := sections[top]
				return differs
			}
			_, err = o.Restore(t.Context(), by, revision, check)
		case kind < 3:
			scope = "w"
			host, _ := o.Show(t.Context(), "w")
			host, err = requestFor(host, in, asFile)
			if err == nil {
				_, err = o.Change(t.Context(), by, "w", host, check)
			}
		default:
			site, err = requestFor(site, in, asFile)
			if err == nil {
				_, err = o.ChangeSite(t.Context(), by, site, check)
			}
		}
		after, guardedAfter := o.stored()
		step := fmt.Sprintf("%+v for %s, as %q (%v)", in, scope, role, err)
		for name := range before {
			for _, path := range differing(before[name], after[name]) {
				was := before[name][path]
				is := after[name][path]
				// A new firewall has its default mode.
				isNewMode := path == "firewall.mode" && was == nil && strings.HasPrefix(in.path, "firewall.")
				switch top, _, _ := strings.Cut(path, "."); {
				case err != nil, scope == "w" && name != "w", !named(path) && !isNewMode:
					t.Fatalf("%s changes %s of %s from %v to %v", step, path, name, was, is)
				case role != "admin" && (spec.NeedsAdmin(top) || path == "kubernetes.podSecurity"):
					t.Fatalf("%s changes %s of %s", step, path, name)
				case in.path == "" && name == "site" && path == "authorizedKeys" && is != nil:
					t.Fatalf("%s restores an SSH key", step)
				}
			}
			for _, setting := range guardedBefore[name] {
				if !confirmed && !slices.Contains(guardedAfter[name], setting) {
					t.Fatalf("%s removes %s of %s without confirmation", step, setting, name)
				}
			}
		}
		if err == nil {
			accepted++
			in.checkEffect(t, step, after[scope])
		}
		before = after
		guardedBefore = guardedAfter
	}
	if accepted < 50 {
		t.Errorf("only %d changes were accepted", accepted)
	}
}

// checkEffect checks that an accepted input has set or removed its setting.
func (in input) checkEffect(t *testing.T, step string, settings patch.Object) {
	t.Helper()
	if in.path == "" || slices.Contains(servers("diskEncryption firewall firewall.mode"), in.path) {
		return // these keep a default
	}
	var isSet bool
	for path := range settings {
		isSet = isSet || strings.HasPrefix(path+".", in.path+".")
	}
	isPlaceholder := in.path == "backup.directory" && settings["backup.smb.server"] != nil
	if isSet == (in.value == "null") && !isPlaceholder {
		t.Fatalf("%s has no effect: %v", step, settings)
	}
}

func differing(before, after patch.Object) []string { return patch.Fields(patch.Diff(before, after)) }

func TestFileChangesWhatItNames(t *testing.T) {
	const bucket = `"s3": {"endpoint": "https://s3.example", "bucket": "one", "accessKey": "k"`
	for _, test := range []struct{ have, file, want string }{
		{`"dns": ["10.0.0.1"], "ceph": {"copies": 2}`, "DNS: [10.0.0.2]", `"dns": ["10.0.0.2"], "ceph": {"copies": 2}`},
		{`"ceph": {"copies": 2, "files": true}`, "ceph: {Files: no}", `"ceph": {"copies": 2}`},
		{`"sysctl": {"a.b": "1", "a.c": "1"}`, "sysctl: {a.b: null, a.D: 2}", `"sysctl": {"a.c": "1", "a.D": "2"}`},
		{`"dns": ["10.0.0.1"]`, "backup: {smb: null}", `"dns": ["10.0.0.1"]`},
		{`"updates": {"rate": "2Mbit"}`, "updates: {}", `"updates": {"rate": "2Mbit"}`},
		{`"updates": {"rate": "2Mbit"}`, "updates: null", `"updates": {}`},
		{`"firewall": {"storage": ["hosts"]}`, "firewall: {storage: null}", `"firewall": {"mode": "enforce"}`},
		{`"firewall": {"storage": ["hosts"]}`, "firewall: null", `"firewall": {"mode": "enforce"}`},
		{`"firewall": {"mode": "audit"}`, "firewall: null", `"firewall": {}`},
		{`"backup": {"directory": "/a", "data": {"directory": "/b", "at": "23:00"}}`,
			`backup: {data: {` + bucket + `}}}`,
			`"backup": {"directory": "/a", "data": {"at": "23:00", ` + bucket + `}}}`},
		{`"backup": {` + bucket + `, "prefix": "a/"}}`, `backup: {` + bucket + `}}`, `"backup": {` + bucket + `}}`},
	} {
		changes, err := configfile.ReadPatch[spec.SiteConfig]([]byte(test.file))
		if err != nil {
			t.Fatalf("%s: %v", test.file, err)
		}
		got, err := siteWith(t, test.have).Patched(changes)
		if err != nil || !reflect.DeepEqual(toDocument(got), toDocument(siteWith(t, test.want))) {
			t.Errorf("%s makes %v of %s: %v", test.file, toDocument(got), test.have, err)
		}
	}
}

// TestRemovalsNeedConfirmation sends what a client of release 0.4 makes of a file with one section.
func TestRemovalsNeedConfirmation(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}})
	have := siteWith(t, `"ceph": {"copies": 1, "disks": [{"path": "/dev/disk/by-id/a"}]}, "kubernetes": {},
		"authorizedKeys": ["`+annKey+`"], "firewall": {"mode": "audit"},
		"backup": {"directory": "/var/lib/roost/control/a", "data": {"directory": "/var/lib/roost/control/b"}}`)
	if _, err := o.ChangeSite(t.Context(), ann, have, ConfirmedRemovals("")); err != nil {
		t.Fatal(err)
	}
	want := siteWith(t, `"dns": ["10.0.0.1"], "firewall": {"mode": "off"}`)
	const all = "authorizedKeys,backup,backup.data,ceph,firewall,kubernetes"
	if plan, err := o.PlanSite(t.Context(), want); err != nil || strings.Join(plan.Removes, ",") != all {
		t.Fatalf("the plan is %+v, %v", plan, err)
	}
	for _, list := range []string{"", "true", "backup,ceph"} {
		_, ofSite := o.ChangeSite(t.Context(), ann, want, ConfirmedRemovals(list))
		_, ofHost := o.Change(t.Context(), ann, "c", want.Host(), ConfirmedRemovals(list))
		if !api.Conflict.In(ofSite) || !strings.Contains(ofSite.Error(), "confirmRemoval="+all) ||
			!api.Conflict.In(ofHost) {
			t.Errorf("with %q: %v; %v", list, ofSite, ofHost)
		}
	}
	if _, err := o.ChangeSite(t.Context(), ann, want, ConfirmedRemovals(all)); err != nil || o.has("c").Ceph != nil {
		t.Errorf("with confirmation: %v", err)
	}
}
