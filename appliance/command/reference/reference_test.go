package reference

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/appliance/trust"
	"roost/images/schema"
)

// format is one of the three files.
type format struct {
	schema *schema.Schema
	// Valid documents that together contain every object. Some fields exclude each other, so one is not enough.
	bases []string
	check func(text []byte) error // Roost's own validation
}

func sharedBases() []string {
	var disks []string
	for n := range 10 {
		disks = append(disks, fmt.Sprintf("{path: /dev/sd%c}", 'b'+n))
	}
	return []string{`
kubernetes:
  registries: [{name: a.example, username: a, password: b}]
  kubelet: {systemReserved: {}}
  siteRegistry: {}
  oidc: {issuer: "https://a.example", client: a}
  audit: {rules: [{level: None, resources: [{resources: [pods]}]}]}
ceph: {deviceClass: ssd, disks: [` + strings.Join(disks, ", ") + `]}
openstack:
  flavors: {a: {cpus: 1, memory: 1}}
  networks: {private: {subnet: 192.0.2.0/24, physical: a}, public: {subnet: 198.51.100.0/24, external: true}}
  images: {a: {url: "https://a.example/a", sha256: "` + strings.Repeat("0", 64) + `"}}
  routers: {a: {}}
processors: {platform: 0}
hugePages: [{size: 1Gi, count: 1}]
memory: {}
proxy: {url: "http://a.example", username: a, password: b}
modules: [{name: a}]
ptp: {interface: a}
syslog: {server: a.example}
alarms: {cpu-busy: {}}
firewall: {rules: {a: {from: [any]}}}
`, "kubernetes: {audit: {rules: [{level: None}]}}", "openstack: {networks: {a: {physical: a}}}",
		"ups: {driver: usbhid-ups}", "ups: {driver: snmp-ups, port: a.example}", "ups: {server: a@a.example}",
		"openstack: {physical: {outside: eth1}, tunnel: {physical: outside, address: 10.99.0.2/24}}", `
processors: {platform: 0, machines: 1-7}
hugePages: [{size: 1Gi, count: 1}]
openstack:
  physical: {a: eth1}
  tunnel: {physical: a, address: 10.99.0.2/24}
  flavors: {a: {cpus: 1, memory: 1024, hugePages: 2Mi}}
  dpdk: {}
`}
}

func networkBases() (bases []string) {
	const ip = "dhcp4: true, dhcp4-overrides: {}, nameservers: {}, routes: [{to: 198.51.100.0/24}]"
	const other = "dhcp4: true, dhcp6: true, dhcp6-overrides: {}, routes: [{to: 198.51.100.0/24, via: 10.77.0.1}]"
	for _, section := range []string{
		"ethernets: {a: {match: {}, IP}}",
		"ethernets: {eno1: {}, eno2: {}}, bonds: {a: {interfaces: [eno1], parameters: {mode: active-backup}, IP}}",
		"ethernets: {bond0: {mtu: 65535}}, vlans: {a: {id: 1, link: bond0, IP}}",
		"ethernets: {bond0: {}, up: {dhcp4: true}}, bridges: {a: {parameters: {}, IP}}",
		"ethernets: {up: {dhcp4: true}}, dummy-devices: {a: {IP}}",
		"ethernets: {up: {dhcp4: true}}, virtual-ethernets: {a: {peer: patch1, IP}, patch1: {peer: a}}",
		"ethernets: {bond0: {}}, subnets: {main: {roles: [management], link: bond0, cidr: 10.77.0.0/24, " +
			"pool: 10.77.0.2-10.77.0.9, routes: [{to: 198.51.100.0/24}]}}",
		"ethernets: {bond0: {}}, subnets: {main: {roles: [management], link: bond0, cidr: 10.77.0.0/24, " +
			"pool: 10.77.0.2-10.77.0.9, routes: [{to: 198.51.100.0/24, via: 10.77.0.1}]}}",
	} {
		for _, settings := range []string{ip, other} {
			bases = append(bases, "network: {"+strings.Replace(section, "IP", settings, 1)+"}")
		}
	}
	return slices.Compact(bases)
}

func formats(t *testing.T) map[string]format {
	t.Helper()
	file, fileErr := siteFile()
	site, siteErr := siteConfig()
	host, hostErr := hostConfig()
	if err := errors.Join(fileErr, siteErr, hostErr); err != nil {
		t.Fatal(err)
	}
	newSite := &trust.SiteFile{Name: "a", Controller: "https://a.example:7443", First: trust.Selector{Any: true}}
	if _, err := trust.NewSite(newSite, "a", time.Now()); err != nil {
		t.Fatal(err)
	}
	text, err := newSite.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return map[string]format{
		"site file": {file, []string{string(text)}, func(text []byte) error {
			_, err := trust.ParseSite(text)
			return err
		}},
		"site configuration": {site, append(sharedBases(), "fencing: {}", "updates: {}",
			"{services: {a: {}}, ceph: {copies: 1, disks: [{path: /dev/sdb}]}}",
			"updates: {window: {from: '01:00', to: '02:00', additional: [{from: '12:00', to: '13:00'}]}}",
			"applications: {a: {package: 'a@sha256:"+strings.Repeat("0", 64)+"', "+
				"secretValues: {a: {}}, secrets: {a: {a: {}}}}}",
			"backup: {directory: /var/lib/roost/control/a}",
			"backup: {s3: {endpoint: 'https://a.example', bucket: abc, accessKey: a}}",
			"backup: {smb: {server: a, share: a, username: a}}",
			"backup: {directory: /var/lib/roost/control/a, data: {directory: /var/lib/roost/control/b, keep: {daily: 1}}}",
			"backup: {directory: /var/lib/roost/control/a, "+
				"data: {s3: {endpoint: 'https://a.example', bucket: abc, accessKey: a}}}",
			"backup: {directory: /var/lib/roost/control/a, data: {smb: {server: a, share: a, username: a}}}",
		), func(text []byte) error {
			c := &spec.SiteConfig{}
			return errors.Join(document.Read(text, c), c.Validate(), check(c.Problems(), c.Alarms))
		}},
		"host configuration": {host, append(slices.Concat(sharedBases(), networkBases()),
			"{interfaces: [{mac: '52:54:00:12:34:56', addresses: [10.77.0.3/24]}], provisioning: '52:54:00:12:34:56', "+
				"pxe: dhcp, range: 10.77.0.50-10.77.0.60}",
			fmt.Sprintf("network: {ethernets: {a: {dhcp4: true, "+
				"auth: {key-management: 802.1x, method: peap, identity: a, client-certificate: %q}}}}", newSite.Root),
			"devices: [{name: a, pci: '0000:01:00.0', for: pods, driver: kernel}]",
			"devices: [{name: a, pci: '0000:01:00.0', for: vms, physical: a}]",
		), func(text []byte) error {
			c := &spec.Config{}
			return errors.Join(document.Read(text, c), c.Validate(), check(c.Problems(), c.Alarms))
		}},
	}
}

func check(problems []string, alarms spec.Alarms) error {
	if len(problems) > 0 {
		return errors.New(problems[0])
	}
	return catalogue.Check(alarms, nil)
}

// fields returns the fields to test. The host configuration inside a site file is tested by itself.
func (f format) fields() []schema.Field {
	return slices.DeleteFunc(schema.Fields(f.schema), func(f schema.Field) bool {
		return strings.HasPrefix(f.Path, "config.")
	})
}

// try sets a field in each base that has its parent. Each result is nil if the schema, or Roost, accepts one of them.
func (f format) try(t *testing.T, path string, value any) (bySchema, byRoost error) {
	t.Helper()
	resolved, err := f.schema.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	var schemaErrs, roostErrs []error
	for _, base := range f.bases {
		var doc map[string]any
		if err := yaml.Unmarshal([]byte(base), &doc); err != nil {
			t.Fatal(err)
		}
		if !set(doc, strings.Split(strings.ReplaceAll(path, "[]", ".[]"), "."), value) {
			continue
		}
		text, err := json.Marshal(doc)
		if err != nil {
			t.Fatal(err)
		}
		schemaErrs = append(schemaErrs, resolved.Validate(doc))
		roostErrs = append(roostErrs, f.check(text))
	}
	if len(roostErrs) == 0 {
		t.Fatalf("no base document has the parent of %s", path)
	}
	result := func(errs []error) error {
		if slices.Contains(errs, nil) {
			return nil
		}
		return errors.Join(errs...)
	}
	return result(schemaErrs), result(roostErrs)
}

// set follows a path through the first item of each list and map, and reports whether the parent exists.
func set(node any, path []string, value any) bool {
	if list, ok := node.([]any); ok {
		return set(list[0], path[1:], value)
	}
	object, ok := node.(map[string]any)
	switch {
	case !ok:
		return false
	case path[0] == "NAME":
		return set(object[slices.Min(slices.Collect(maps.Keys(object)))], path[1:], value)
	case len(path) > 1:
		return set(object[path[0]], path[1:], value)
	}
	object[path[0]] = value
	return true
}

// TestDocumentedValues checks that the schema and Roost agree on every example, default, enum and range.
func TestDocumentedValues(t *testing.T) {
	for name, format := range formats(t) {
		for _, f := range format.fields() {
			if name != "host configuration" && strings.HasPrefix(f.Path, "network.") { // only a host has addresses
				continue
			}
			if f.Path == "network.ethernets.NAME.macaddress" { // its description excludes NICs
				continue
			}
			valid, invalid := documentedValues(t, f)
			for _, value := range valid {
				if bySchema, byRoost := format.try(t, f.Path, value); bySchema != nil || byRoost != nil {
					t.Errorf("%s: %s: %v is refused; schema: %v; Roost: %v", name, f.Path, value, bySchema, byRoost)
				}
			}
			for _, value := range invalid {
				if bySchema, byRoost := format.try(t, f.Path, value); bySchema == nil || byRoost == nil {
					t.Errorf("%s: %s: %v is accepted; schema: %v; Roost: %v", name, f.Path, value, bySchema, byRoost)
				}
			}
		}
	}
}

func documentedValues(t *testing.T, f schema.Field) (valid, invalid []any) {
	valid = slices.Concat(f.Examples, f.Enum)
	if f.Default != nil {
		var value any
		if err := json.Unmarshal(f.Default, &value); err != nil {
			t.Fatal(err)
		}
		valid = append(valid, value)
	}
	if f.Enum != nil {
		invalid = append(invalid, "other")
	}
	if f.Minimum != nil {
		below := int(*f.Minimum) - 1
		if below == 0 && !f.Required { // zero means unset
			below--
		}
		valid = append(valid, int(*f.Minimum))
		invalid = append(invalid, below)
	}
	if f.Maximum != nil {
		valid = append(valid, int(*f.Maximum))
		invalid = append(invalid, int(*f.Maximum)+1)
	}
	return valid, invalid
}

// TestDefaults checks that the documented defaults are exactly those that the code applies.
func TestDefaults(t *testing.T) {
	kubernetes := spec.Kubernetes{}.Defaults()
	ceph := spec.Ceph{}.Defaults()
	oidc := spec.OIDC{}.Defaults()
	ptp := spec.PTP{}.Defaults()
	var shared spec.Shared
	shared.SetDefaults()
	applied := map[string]any{
		"kubernetes.pods": kubernetes.Pods, "kubernetes.services": kubernetes.Services,
		"kubernetes.domain": kubernetes.Domain, "kubernetes.oidc.username": oidc.Username,
		"kubernetes.oidc.groups": oidc.Groups, "kubernetes.oidc.prefix": oidc.Prefix,
		"ceph.copies": ceph.Copies, "ceph.pools": ceph.Pools, "openstack.region": spec.OpenStack{}.Defaults().Region,
		"kubernetes.kubelet.shutdownGracePeriod": strings.TrimSuffix(new(spec.Kubelet).Grace().String(), "0s"),

		"ptp.transport": ptp.Transport, "ptp.delayMechanism": ptp.DelayMechanism, "ptp.timestamping": ptp.Timestamping,
		"fencing.lease": new(spec.Fencing).ByLease(), "fencing.power": new(spec.Fencing).ByPower(),
		"fencing.partial":  new(spec.Fencing).FencesPartial(),
		"fencing.silence":  new(spec.Fencing).SilenceLimit().String(),
		"fencing.bootTime": strings.TrimSuffix(new(spec.Fencing).BootLimit().String(), "0s"),

		"backup.data.keep.hourly": new(spec.DataBackup).Retention().Hourly,
		"backup.data.at":          new(spec.DataBackup).LastStart(time.Unix(0, 0).UTC()).Format("15:04"),

		"openstack.shutdownGracePeriod": strings.TrimSuffix(spec.OpenStack{}.Grace().String(), "0s"),

		"firewall.mode": (&spec.Firewall{Storage: []string{"hosts"}}).EffectiveMode(),

		"kubernetes.podSecurity": kubernetes.PodSecurity, "kubernetes.nodePortAddresses": kubernetes.NodePortAddresses,
		"kubernetes.protectHosts": kubernetes.ProtectHosts, "kubernetes.strictIngress": kubernetes.StrictIngress,

		"diskEncryption": shared.DiskEncryption,

		"applications.NAME.timeout": strings.TrimSuffix(new(spec.Application).TimeLimit().String(), "0s"),

		"ups.reserve":  strings.TrimSuffix(new(spec.UPS).ReserveTime().String(), "0s"),
		"ups.recharge": strings.TrimSuffix(new(spec.UPS).RechargeTime().String(), "0s"),

		// These are applied elsewhere.
		"ups.port":                                "auto",         // by package ups
		"firewall.rules.NAME.action":              "allow",        // by package firewall
		"kubernetes.kubelet.maxPods":              110,            // by the kubelet
		"kubernetes.kubelet.containerLogMaxSize":  "10Mi",         // by the kubelet
		"kubernetes.kubelet.containerLogMaxFiles": 5,              // by the kubelet
		"kubernetes.podMTU":                       1500,           // by package kubernetes
		"backup.s3.region":                        "us-east-1",    // by package backup
		"backup.data.s3.region":                   "us-east-1",    // by package repository
		"devices[].driver":                        "vfio",         // by package device
		"devices[].shares":                        1,              // by package plugin
		"pxe":                                     "off",          // by package control
		"first.name":                              "controller-0", // by package seed
		"first.personality":                       "controller",   // by package seed
	}
	documented := map[string]json.RawMessage{}
	for _, format := range formats(t) {
		for _, f := range format.fields() {
			if f.Default != nil {
				documented[f.Path] = f.Default
			}
		}
	}
	got, gotErr := json.MarshalIndent(documented, "", "  ")
	want, wantErr := json.MarshalIndent(applied, "", "  ")
	if err := errors.Join(gotErr, wantErr); err != nil || !bytes.Equal(got, want) {
		t.Errorf("documented: %s\napplied: %s\nerror: %v", got, want, err)
	}
}

func TestEveryFieldIsDocumented(t *testing.T) {
	page, err := ConfigurationReference()
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := ConfigurationReference(); !bytes.Equal(page, again) {
		t.Error("the page is not deterministic")
	}
	if bytes.Contains(page, []byte("### \n")) {
		t.Error("a section has no title")
	}
	for name, format := range formats(t) {
		if missing := schema.Undescribed(format.schema); missing != nil {
			t.Errorf("%s: no comment on %v", name, missing)
		}
		for _, f := range format.fields() {
			if !bytes.Contains(page, []byte("| `"+f.Path+"` |")) {
				t.Errorf("%s: %s is not on the page", name, f.Path)
			}
		}
	}
}

func TestSchemasDecode(t *testing.T) {
	for _, generate := range []func() ([]byte, error){SiteFileSchema, SiteConfigSchema, HostConfigSchema} {
		var s schema.Schema
		text, err := generate()
		if err := errors.Join(err, json.Unmarshal(text, &s)); err != nil || s.Title == "" {
			t.Errorf("schema %q: %v", s.Title, err)
		}
	}
}

func TestHelp(t *testing.T) {
	for help, want := range map[string]string{
		SiteConfigHelp(): "  addresses: list of strings\n",
		HostConfigHelp(): "      Fields: mac, dhcp, addresses, gateway, mtu, kept, bridge\n",
	} {
		if !strings.Contains(help, want) {
			t.Errorf("no %q in\n%s", want, help)
		}
	}
}
