package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// setting is a section of the site's configuration, in words.
type setting struct {
	ID, Name string
	Lines    []string
	Short    bool // it is a list of lines, which has a form of its own
}

// Config is the site's configuration.
func (p *page) Config() (*spec.SiteConfig, error) { return get[spec.SiteConfig](p, "/v1/site/config") }

// Settings are the sections of the site's configuration.
func (p *page) Settings() ([]setting, error) {
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	return settings(c), nil
}

func settings(c *spec.SiteConfig) []setting {
	keys := []string{}
	for _, key := range c.AuthorizedKeys {
		keys = append(keys, keyName(key))
	}
	return []setting{
		{"dns", "Name servers", orElse(c.DNS, "None set: hosts use those that the network names"), true},
		{"ntp", "Time servers", orElse(c.NTP, "None set: hosts use those that the network names"), true},
		{"authorizedKeys", "SSH keys of the user admin", orElse(keys, "None: nobody can log in over SSH"), true},
		{"hosts", "Names that hosts know without a name server", orElse(c.Hosts, "None"), true},
		{"addresses", "Addresses of the site", orElse(c.Addresses, "None: each controller has its own only"), true},
		{"kubernetes", "Kubernetes", ofKubernetes(c.Kubernetes), false},
		{"ceph", "Ceph", ofCeph(c.Ceph), false},
		{"openstack", "OpenStack", ofOpenStack(c.OpenStack), false},
		{"processors", "Processors and memory", ofResources(&c.Resources), false},
		{"backup", "Backups", ofBackup(c.Backup), false},
		{"alarms", "Alarms", ofAlarms(c.Alarms), false},
	}
}

func orElse(lines []string, none string) []string {
	if len(lines) == 0 {
		return []string{none}
	}
	return lines
}

// keyName shortens an SSH key to its type and its comment, which says whose it is.
func keyName(key string) string {
	words := strings.Fields(key)
	if len(words) < 3 {
		return key
	}
	return words[0] + " " + strings.Join(words[2:], " ")
}

func ofKubernetes(k *spec.Kubernetes) []string {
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
	if k.OIDC != nil {
		out = append(out, "People sign in at "+k.OIDC.Issuer)
	}
	if k.Kubelet != nil && k.Kubelet.MaxPods > 0 {
		out = append(out, "At most "+plural(k.Kubelet.MaxPods, "pod")+" on a host")
	}
	return out
}

func ofCeph(c *spec.Ceph) []string {
	if c == nil {
		return []string{"Off"}
	}
	full := c.Defaults()
	out := []string{
		fmt.Sprintf("%d copies on %s", full.Copies, plural(len(c.Disks), "disk")), "Pools " + join(full.Pools),
	}
	if c.Files {
		out = append(out, "A file system")
	}
	if c.Objects {
		out = append(out, "An S3 gateway")
	}
	return out
}

func ofOpenStack(o *spec.OpenStack) []string {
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

func ofResources(r *spec.Resources) (out []string) {
	if r.Processors.Platform != "" {
		out = append(out, "Processors "+string(r.Processors.Platform)+" are the platform's")
	}
	if r.Processors.Machines != "" {
		out = append(out, "Processors "+string(r.Processors.Machines)+" are the virtual machines'")
	}
	for _, h := range r.HugePages {
		out = append(out, fmt.Sprintf("%d huge pages of %s%s", h.Count, h.Size, h.Where()))
	}
	if r.Memory.Machines > 0 {
		out = append(out, fmt.Sprintf("%d MiB of memory for virtual machines", r.Memory.Machines))
	}
	return orElse(out, "Shared by all")
}

func ofBackup(b *spec.BackupTarget) []string {
	if b == nil {
		return []string{"Stay on the controllers, and are lost with them"}
	}
	return []string{"Go to " + b.String()}
}

func ofAlarms(alarms spec.Alarms) []string {
	if len(alarms) == 0 {
		return []string{"As the catalogue says"}
	}
	return []string{"Judged differently: " + join(slices.Sorted(maps.Keys(alarms)))}
}

// Kept says in what hosts differ from the site.
func (p *page) Kept() ([]string, error) {
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	plan, err := p.planOf(c)
	if api.Misdirected.In(err) {
		return []string{"The active controller knows it; this one does not."}, nil
	}
	return kept(plan), err
}

func kept(plan *api.ConfigPlan) (out []string) {
	for _, h := range plan.Hosts {
		var own, removed []string
		for _, field := range h.Own {
			if slices.Contains(h.Removed, field) {
				removed = append(removed, fieldName(field))
			} else {
				own = append(own, fieldName(field))
			}
		}
		if len(own) > 0 {
			out = append(out, h.Name+" has values of its own, and keeps them: "+join(own))
		}
		if len(removed) > 0 {
			out = append(out, h.Name+" has these values of the site removed: "+join(removed))
		}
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
		out = append(out, "On "+some(hosts[line])+": "+line)
	}
	return out
}

// planWarnings returns the warnings of a plan: those about the site, then each of the others once, with its hosts.
func planWarnings(plan *api.ConfigPlan) []string {
	out := slices.Clone(plan.Warnings)
	lines, hosts := plan.ByHosts(func(h *api.HostConfigPlan) []string { return h.Warnings })
	for _, line := range lines {
		out = append(out, "On "+some(hosts[line])+": "+line)
	}
	return out
}

// Revisions are the configurations that the site had, the newest first.
func (p *page) Revisions() ([]spec.SiteRevision, error) {
	revisions, err := get[api.List[spec.SiteRevision]](p, "/v1/site/config/revisions")
	if err != nil {
		return nil, err
	}
	return revisions.Items, nil
}

// difference is what a change of the configuration does, and where.
type difference struct {
	Name          string
	Before, After []string
	Where         string
	Means         string
}

// differences returns each change of a plan once, with the hosts that have it.
func differences(plan *api.ConfigPlan) (out []difference) {
	where := map[string][]string{}
	at := func(c api.FieldChange) string { return fmt.Sprintf("%s\x00%v\x00%v", c.Field, c.Before, c.After) }
	for _, h := range plan.Hosts {
		for _, c := range h.Changes {
			where[at(c)] = append(where[at(c)], h.Name)
		}
	}
	for _, h := range plan.Hosts {
		for _, c := range h.Changes {
			hosts := where[at(c)]
			if hosts == nil {
				continue // it is there already
			}
			delete(where, at(c))
			d := difference{
				Name: fieldName(c.Field), Before: values(c.Before), After: values(c.After), Means: meaning(c),
			}
			if slices.Equal(d.Before, d.After) { // no password is shown
				d.Before, d.After = nil, append(d.After, "with another password")
			}
			if d.Where = "on " + some(hosts); len(hosts) == len(plan.Hosts) && len(hosts) > 1 {
				d.Where = "on all hosts"
			}
			out = append(out, d)
		}
	}
	return out
}

// fieldName returns the name of a field as the page of the configuration has it: Kubernetes, kubelet maxPods.
func fieldName(field string) string {
	top, rest, _ := strings.Cut(field, ".")
	name := map[string]string{
		"siteAddresses": "Addresses of the site", "hugePages": "Huge pages", "memory": "Memory",
		"processors": "Processors",
	}[top]
	for _, s := range settings(&spec.SiteConfig{}) {
		if s.ID == top && name == "" {
			name = s.Name
		}
	}
	if name = cmp.Or(name, top); rest != "" {
		name += ", " + strings.ReplaceAll(rest, ".", " ")
	}
	return name
}

// values returns a value of a field, each item of a list by itself.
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
		out = []string{cmp.Or(join(parts), "as by itself")}
	case float64: // a number of JSON
		out = []string{strconv.FormatFloat(value, 'f', -1, 64)}
	default:
		out = []string{fmt.Sprint(value)}
	}
	return out
}

// meaning says what a host does when a field changes. A configuration never restarts a host.
func meaning(c api.FieldChange) string {
	top, rest, _ := strings.Cut(c.Field, ".")
	service := called(top)
	switch top {
	case "kubernetes", "ceph", "openstack":
		switch {
		case rest == "" && c.Before == nil:
			return service + " is started there."
		case rest == "" && c.After == nil:
			return service + " stops there, with all that runs in it."
		}
		return service + " applies it there, within seconds."
	case "siteAddresses":
		return "The active controller answers at these addresses, and at no others of the site, within seconds."
	case "dns":
		return "The resolver reads it within seconds."
	case "ntp":
		return "The time service restarts."
	case "processors", "hugePages":
		return "It holds from the next restart of the host on. No host restarts by itself."
	case "authorizedKeys":
		return "It holds from the next login on."
	}
	return "It holds within seconds."
}
