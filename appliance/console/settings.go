package console

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"roost/appliance/api"
	"roost/appliance/console/listdiff"
	"roost/appliance/spec"
	"roost/images/schema"
)

// setting is a section of the site configuration, summarized for display.
type setting struct {
	ID, Name string
	Lines    []string
	Role     string // least role that can change it
}

// The most that a page shows of a value without folding or omitting a part.
const (
	shortLines = 10
	shortBytes = 1000
)

// Visible returns the first lines, which the page always shows.
func (s setting) Visible() []string {
	size := 0
	for i, line := range s.Lines {
		size += len(line)
		if i == shortLines || size > shortBytes {
			return s.Lines[:i]
		}
	}
	return s.Lines
}

// Folded returns the other lines, which the page shows on request.
func (s setting) Folded() []string { return s.Lines[len(s.Visible()):] }

// settingGroup is the settings below one heading.
type settingGroup struct {
	Name     string
	Settings []setting
}

// Config returns the site configuration.
func (p *page) Config() (*spec.SiteConfig, error) { return get[spec.SiteConfig](p, "/v1/site/config") }

// Settings returns the sections of the site configuration.
func (p *page) Settings() ([]settingGroup, error) {
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	return settings(c), nil
}

// siteSchema supplies the labels and hints of the settings. It is built on first use.
var siteSchema = sync.OnceValue(func() *schema.Schema {
	options := schema.Options{Sources: []fs.FS{spec.Sources()}}
	s, err := schema.Document(reflect.TypeFor[spec.SiteConfig](), "", options)
	if err != nil {
		panic(err) // the input is compiled in, and tested
	}
	return s
})

// settings returns a section for each setting with a title. A new setting needs no code here: it is in the last group,
// and its form takes YAML.
func settings(c *spec.SiteConfig) (groups []settingGroup) {
	custom := summaries(c)
	all := fields(c)
	listed := map[string]bool{}
	for _, g := range []struct {
		name string
		ids  []string
	}{
		{"Time and maintenance", []string{"timeZone", "ntp", "ptp", "updates", "backup", "fencing", "ups"}},
		{"Networking", []string{"dns", "searchDomains", "hosts", "proxy", "addresses", "network", "firewall"}},
		{"Access and monitoring", []string{"authorizedKeys", "certificateAuthorities", "syslog", "alarms"}},
		{"Services", []string{"kubernetes", "ceph", "openstack", "services", "applications"}},
		{"Kernel and resources", siteSchema().PropertyOrder},
	} {
		group := settingGroup{Name: g.name}
		for _, id := range g.ids {
			s := setting{ID: id, Name: siteSchema().Properties[id].Title, Lines: custom[id], Role: roleFor(id)}
			if s.Lines == nil {
				s.Lines = orElse(values(all[id]), "None")
			}
			if s.Name != "" && !listed[id] {
				group.Settings = append(group.Settings, s)
				listed[id] = true
			}
		}
		groups = append(groups, group)
	}
	return groups
}

// roleFor returns the least role that can change a setting. Parts of other settings may need an admin, too.
func roleFor(id string) string {
	if spec.NeedsAdmin(id) {
		return "admin"
	}
	return "operator"
}

// summaries returns the custom summaries of settings, by JSON name.
func summaries(c *spec.SiteConfig) map[string][]string {
	var keys, hugePages, memory, authorities []string
	for _, ca := range c.TrustedCertificates() {
		authorities = append(authorities, ca.Subject.String())
	}
	for _, key := range c.AuthorizedKeys {
		keys = append(keys, keyName(key))
	}
	for _, h := range c.HugePages {
		hugePages = append(hugePages, fmt.Sprintf("%d pages of %s%s", h.Count, h.Size, h.Where()))
	}
	if c.Memory.Machines > 0 {
		memory = []string{fmt.Sprintf("%d MiB for VMs", c.Memory.Machines)}
	}
	return map[string][]string{
		"dns":            orElse(c.DNS, "None set: hosts use those offered by DHCP"),
		"ntp":            orElse(c.NTP, "None set: hosts use those offered by DHCP"),
		"authorizedKeys": orElse(keys, "None: SSH login is disabled"),
		"addresses":      orElse(c.Addresses, "None: each controller has only its own"),
		"kubernetes":     summarizeKubernetes(c.Kubernetes),
		"ceph":           summarizeCeph(c.Ceph),
		"openstack":      summarizeOpenStack(c.OpenStack),
		"processors":     summarizeCPUs(&c.Resources), // frozen: JSON name
		"hugePages":      hugePages,
		"memory":         orElse(memory, "Split evenly between VMs and pods"),
		"backup":         summarizeBackupTargets(c.Backup),
		"fencing":        summarizeFencing(c.Fencing),
		"updates":        summarizeUpdates(c),
		"timeZone":       {cmp.Or(c.TimeZone, "That of the release, normally UTC")},
		"alarms":         summarizeAlarms(c.Alarms),

		"firewall": summarizeFirewall(c.Firewall),
		"proxy":    summarizeProxy(c.Proxy),
		"syslog":   summarizeSyslog(c.Syslog),

		"certificateAuthorities": authorities,
	}
}

// summarizeFirewall explains an empty section. The others are shown by their values.
func summarizeFirewall(f *spec.Firewall) []string {
	if f.IsEmpty() {
		return []string{"Off: no port of a host is closed"}
	}
	return nil
}

func orElse(lines []string, none string) []string {
	if len(lines) == 0 {
		return []string{none}
	}
	return lines
}

// keyName shortens an SSH key to its type and its comment, which names the owner.
func keyName(key string) string {
	words := strings.Fields(key)
	if len(words) < 3 {
		return key
	}
	return words[0] + " " + strings.Join(words[2:], " ")
}

func summarizeKubernetes(k *spec.Kubernetes) []string {
	if k == nil {
		return []string{"Off"}
	}
	full := k.Defaults()
	out := []string{"Pods in " + full.Pods, "Services in " + full.Services + ", as NAME." + full.Domain}
	for _, r := range k.Registries {
		out = append(out, "Registry "+r.Name)
	}
	if k.PodSecurity != "" {
		out = append(out, "Pod Security level "+k.PodSecurity)
	}
	if k.StoreShare != "" {
		out = append(out, "Up to "+k.StoreShare+" in the store")
	}
	if k.OIDC != nil {
		out = append(out, "OIDC issuer "+k.OIDC.Issuer)
	}
	if k.Kubelet != nil && k.Kubelet.MaxPods > 0 {
		out = append(out, "At most "+plural(k.Kubelet.MaxPods, "pod")+" on a host")
	}
	return out
}

func summarizeCeph(c *spec.Ceph) []string {
	if c == nil {
		return []string{"Off"}
	}
	full := c.Defaults()
	out := []string{
		fmt.Sprintf("%d copies on %s", full.Copies, plural(len(c.Disks), "disk")), "Pools " + join(full.Pools),
	}
	if c.Files {
		out = append(out, "CephFS")
	}
	if c.Objects {
		out = append(out, "S3 gateway")
	}
	if c.DeviceClass != "" {
		out = append(out, "Device class "+c.DeviceClass)
	}
	if c.OSDMemory != "" {
		out = append(out, "OSD memory "+c.OSDMemory)
	}
	return out
}

func summarizeOpenStack(o *spec.OpenStack) []string {
	if o == nil {
		return []string{"Off"}
	}
	out := []string{"Region " + o.Defaults().Region}
	for _, part := range []struct {
		n    int
		noun string
	}{
		{len(o.Projects), "project"}, {len(o.Networks), "network"}, {len(o.Images), "image"},
		{len(o.Routers), "router"},
	} {
		if part.n > 0 {
			out = append(out, plural(part.n, part.noun))
		}
	}
	return out
}

func summarizeCPUs(r *spec.Resources) (out []string) {
	if r.CPU.Platform != "" {
		out = append(out, "Platform: "+string(r.CPU.Platform))
	}
	if r.CPU.Machines != "" {
		out = append(out, "VMs: "+string(r.CPU.Machines))
	}
	if r.CPU.Isolate {
		out = append(out, "All but the platform's are isolated")
	}
	return orElse(out, "Shared by all")
}

func summarizeProxy(p *spec.Proxy) []string {
	if p == nil {
		return nil
	}
	out := []string{p.URL}
	if p.Username != "" {
		out[0] += ", as " + p.Username
	}
	if len(p.NoProxy) > 0 {
		out = append(out, "Not for "+join(p.NoProxy))
	}
	return out
}

func summarizeSyslog(s *spec.Syslog) []string {
	if s == nil {
		return nil
	}
	return []string{s.Address()}
}

func summarizeFencing(f *spec.Fencing) []string {
	var proofs []string
	if f.ByLease() {
		proofs = append(proofs, "lease")
	}
	if f.ByPower() {
		proofs = append(proofs, "BMC")
	}
	if len(proofs) == 0 {
		return []string{"Off: only an operator fences a host"}
	}
	out := []string{fmt.Sprintf("By %s, after %.0f seconds of silence", strings.Join(proofs, " or "),
		f.SilenceLimit().Seconds())}
	if !f.FencesPartial() {
		out = append(out, "Not after partial failures")
	}
	return append(out, fmt.Sprintf("A host has %.0f minutes to boot", f.BootLimit().Minutes()))
}

func summarizeUpdates(c *spec.SiteConfig) []string {
	u := cmp.Or(c.Updates, &spec.Updates{})
	out := []string{"No window: an update starts at once"}
	if w := u.Window; w != nil {
		out = nil
		for _, p := range append([]spec.Period{{Days: w.Days, From: w.From, To: w.To}}, w.Additional...) {
			out = append(out, fmt.Sprintf("Window on %s, from %s to %s %s", join(orElse(p.Days, "all days")),
				p.From, p.To, c.WindowZone()))
		}
	}
	if u.Rate != "" {
		out = append(out, "Downloads at "+string(u.Rate)+" per second")
	}
	return out
}

func summarizeAlarms(alarms spec.Alarms) []string {
	if len(alarms) == 0 {
		return []string{"Catalog defaults"}
	}
	return []string{"Threshold overrides: " + join(slices.Sorted(maps.Keys(alarms)))}
}

// Overrides lists the settings in which hosts differ from the site.
func (p *page) Overrides() ([]string, error) {
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	plan, err := p.planOf(c)
	if api.Misdirected.In(err) {
		return []string{"Only the active controller can list overrides."}, nil
	}
	return overrides(plan), err
}

func overrides(plan *api.ConfigPlan) (out []string) {
	for _, h := range plan.Hosts {
		var own, removed []string
		for _, field := range h.Overrides {
			if slices.Contains(h.Removed, field) {
				removed = append(removed, fieldName(field))
			} else {
				own = append(own, fieldName(field))
			}
		}
		if len(own) > 0 {
			out = append(out, h.Name+" keeps its overrides: "+join(own))
		}
		if len(removed) > 0 {
			out = append(out, h.Name+" unsets these site settings: "+join(removed))
		}
	}
	return out
}

// plannedLinks returns the desired and the actual state of each link of a plan, with its hosts.
func plannedLinks(plan *api.ConfigPlan) (out []string) {
	lines, hosts := plan.ByHosts(func(h *api.HostConfigPlan) (lines []string) {
		for _, l := range h.Links {
			lines = append(lines, l.Name+": "+l.Desired.String()+"; now "+l.Actual.String())
		}
		return lines
	})
	for _, line := range lines {
		out = append(out, "On "+listHosts(hosts[line])+", "+line)
	}
	return out
}

// restarts returns each restart of a plan once, with its hosts.
func restarts(plan *api.ConfigPlan) (out []string) {
	lines, hosts := plan.ByHosts(func(h *api.HostConfigPlan) (lines []string) {
		for _, r := range h.Restarts {
			lines = append(lines, r.String())
		}
		return lines
	})
	for _, line := range lines {
		out = append(out, "On "+listHosts(hosts[line])+": "+line)
	}
	return out
}

// planWarnings returns the warnings of a plan: those about the site, then each of the others once, with its hosts.
func planWarnings(plan *api.ConfigPlan) []string {
	out := slices.Clone(plan.Warnings)
	lines, hosts := plan.ByHosts(func(h *api.HostConfigPlan) []string { return h.Warnings })
	for _, line := range lines {
		out = append(out, "On "+listHosts(hosts[line])+": "+line)
	}
	return out
}

// Revisions returns the history of the site configuration, the newest first.
func (p *page) Revisions() ([]spec.SiteRevision, error) {
	revisions, err := get[api.List[spec.SiteRevision]](p, "/v1/site/config/revisions")
	if err != nil {
		return nil, err
	}
	return revisions.Items, nil
}

// difference is one change of the configuration, with the hosts that it affects.
type difference struct {
	Name          string
	Before, After []string
	Rest          string // sentence about the items that Before and After omit; empty if they are complete
	Where         string
	Effect        string
}

// differences returns each change of a plan once, with the hosts that have it.
func differences(plan *api.ConfigPlan) (out []difference) {
	for _, c := range plan.Changes {
		out = append(out, differenceOf(c, "on the site", siteEffect(c)))
	}
	changes, ofHosts := plan.HostChanges()
	where := make([][]string, len(changes))
	for i, indexes := range ofHosts {
		for _, n := range indexes {
			where[n] = append(where[n], plan.Hosts[i].Name)
		}
	}
	for n, c := range changes {
		d := differenceOf(c, "on "+listHosts(where[n]), changeEffect(c))
		if len(where[n]) == len(plan.Hosts) && len(plan.Hosts) > 1 {
			d.Where = "on all hosts"
		}
		out = append(out, d)
	}
	return out
}

func differenceOf(c api.FieldChange, where, effect string) difference {
	d := difference{
		Name: fieldName(c.Field), Before: values(c.Before), After: values(c.After), Where: where, Effect: effect,
	}
	if slices.Equal(d.Before, d.After) { // passwords are hidden
		d.Before = nil
		d.After = append(d.After, "with another password")
	}
	before, _ := c.Before.([]any)
	after, _ := c.After.([]any)
	if max(len(before), len(after)) > shortLines {
		d.omitCommonItems(before, after)
	}
	return d
}

// omitCommonItems reduces the change of a list to its removed and added items.
func (d *difference) omitCommonItems(before, after []any) {
	removed := listdiff.OnlyIn(before, after)
	added := listdiff.OnlyIn(after, before)
	kept := listdiff.OnlyIn(after, added)
	if len(kept) == 0 {
		return
	}
	d.Before = values(removed)
	d.After = values(added)
	switch {
	case !reflect.DeepEqual(kept, listdiff.OnlyIn(before, removed)):
		d.Rest = "The list keeps " + plural(len(kept), "item") + ", with another order or other repetitions."
	case len(removed)+len(added) == 0:
		d.Rest = "A password in the list changes."
	default:
		d.Rest = "The list keeps " + plural(len(kept), "other item") + "."
	}
}

// summary describes the change in a sentence.
func (d *difference) summary() string {
	if d.Rest == "" {
		return join(orElse(d.After, "not set")) + " instead of " + join(orElse(d.Before, "not set")) + "."
	}
	return "adds " + join(orElse(d.After, "nothing")) + "; removes " + join(orElse(d.Before, "nothing")) + ". " + d.Rest
}

// siteEffect describes a change that no host has.
func siteEffect(c api.FieldChange) string {
	switch top, _, _ := strings.Cut(c.Field, "."); top {
	case "services", "fencing":
		return "Takes effect at once: instances may start, stop or move."
	case "applications":
		return "Takes effect at once: Helm changes the application, and its pods may restart."
	case "updates":
		return "Takes effect at once, also for an update in progress."
	case "backup":
		return "Takes effect at the next backup. Nothing restarts."
	}
	return "It changes nothing on the current hosts. It applies to hosts that join later."
}

// fieldName returns the display name of a field, such as "Kubernetes, kubelet maxPods".
func fieldName(field string) string {
	top, rest, _ := strings.Cut(field, ".")
	name := top
	if top == "siteAddresses" { // a host's copy of the site's setting
		top = "addresses"
	}
	if s := siteSchema().Properties[top]; s != nil {
		name = cmp.Or(s.Title, name)
	}
	if rest != "" {
		name += ", " + strings.ReplaceAll(rest, ".", " ")
	}
	return name
}

// values formats the value of a field, with one string for each item of a list.
func values(value any) (out []string) {
	switch value := value.(type) {
	case nil:
	case []any:
		for _, item := range value {
			out = append(out, values(item)...)
		}
	case string:
		out = []string{value}
	case map[string]any:
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, name+" "+join(values(value[name])))
		}
		out = []string{cmp.Or(join(parts), "defaults")}
	case float64: // a JSON number
		out = []string{strconv.FormatFloat(value, 'f', -1, 64)}
	default:
		out = []string{fmt.Sprint(value)}
	}
	return out
}

// changeEffect describes what a host does when a field changes. A configuration change never restarts a host.
func changeEffect(c api.FieldChange) string {
	top, rest, _ := strings.Cut(c.Field, ".")
	service := displayName(top)
	switch top {
	case "kubernetes", "ceph", "openstack":
		switch {
		case rest == "" && c.Before == nil:
			return service + " starts there."
		case rest == "" && c.After == nil:
			return service + " stops there, with all its workloads."
		}
		return service + " applies it within seconds."
	case "siteAddresses":
		return "The active controller switches to these site addresses within seconds."
	case "network", "interfaces", "subnetAddresses", "firewall":
		return "Takes effect on trial: a host that cannot reach the site rolls it back after a minute."
	case "dns":
		return "The resolver reads it within seconds."
	case "ntp":
		return "The time service restarts."
	case "processors", "hugePages", "kernelAddons": // frozen: JSON name
		return "Takes effect when the host restarts. No host restarts automatically."
	case "modules", "timeZone":
		return "Takes effect within seconds, unless a warning asks for a restart."
	case "devices":
		return "Takes effect within seconds, unless a warning asks to lock the host."
	case "authorizedKeys":
		return "Takes effect at the next login."
	}
	return "Takes effect within seconds."
}
