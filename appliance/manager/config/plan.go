package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// planHost describes the effects of a change on a host. patch holds its overrides of site.
func (m *Manager) planHost(tx *store.Tx, v *converter, change hostChange, patch, site document) api.HostConfigPlan {
	h := change.host
	have := change.have
	next := change.next
	before := v.document(inFormOf(have, next))
	after := v.document(next)
	keyList(before, after, "interfaces", "mac")
	keyList(before, after, "devices", "name")
	plan := api.HostConfigPlan{
		ID: h.ID, Name: h.Name, Changes: v.changes(before, after), Overrides: overriddenFields(patch, site),
	}
	for _, field := range plan.Overrides {
		if lookup(after, field) == nil {
			plan.Removed = append(plan.Removed, field)
		}
	}
	if len(plan.Changes) == 0 {
		return plan
	}
	plan.Restarts = systemRestarts(have, next)
	if m.config.Restarts != nil {
		plan.Restarts = append(plan.Restarts, m.config.Restarts(h, store.Placement(tx), have, next)...)
	}
	plan.Warnings = append(plan.Warnings, firewallWarnings(have, next)...)
	planSystem(&plan, h, func() *api.Inventory { return store.Inventories().Peek(tx, h.ID) }, have, next)
	warn := func(applies bool, text string) {
		if applies {
			plan.Warnings = append(plan.Warnings, text)
		}
	}
	var ofMACs []string
	if !have.SameLinks(next) {
		plan.Links = planLinks(tx, h, next)
		ofMACs = macWarnings(store.Inventories().Peek(tx, h.ID), have, next)
	}
	plan.Warnings = slices.Concat(plan.Warnings, networkWarnings(h, have, next), ofMACs,
		moveWarnings(store.Placement(tx), have, next), authWarnings(h, have, next))
	setting := have.AdminOnly(next)
	warn(setting != "", "Only an admin may change "+setting+".")
	warn(len(have.AuthorizedKeys) > 0 && len(next.AuthorizedKeys) == 0,
		"No SSH key remains: SSH login is impossible.")
	warn(!reflect.DeepEqual(resources(&have.Resources), resources(&next.Resources)),
		"CPUs and huge pages change at the next boot; restart the host with roost host restart.")
	warn(next.Kubernetes != nil && next.CPU.Isolate && !have.CPU.Isolate,
		"Exclusive CPUs of pods become entire cores: with SMT, the host rejects pods that ask for a part of one. "+
			"After its restart, that includes the pods that run now.")
	warn(!reflect.DeepEqual(have.SwitchDPDK(), next.SwitchDPDK()),
		"DPDK changes at the next boot; lock the host first, and then restart it with roost host restart.")
	warn(have.OpenStack != nil && next.OpenStack != nil && have.OpenStack.DedicatedCPUs != next.OpenStack.DedicatedCPUs,
		"nova-compute cannot start if a VM, even a stopped one, has no CPUs of its kind left: shared or dedicated.")
	plan.Warnings = slices.Concat(plan.Warnings, addonWarnings(h, have, next), deviceWarnings(have, next),
		componentWarnings(h, have, next), next.Warnings())
	return plan
}

// lookup returns the value at a dotted path, or nil if it is not set.
func lookup(d document, field string) any {
	name, below, deeper := strings.Cut(field, ".")
	if group, ok := d[name].(document); ok && deeper {
		return lookup(group, below)
	}
	return d[field]
}

// keyList turns the lists in a field into objects keyed by one value of their entries, so that a plan names each
// changed value. Lists that differ only in order are left unchanged.
func keyList(before, after document, field, key string) {
	keyed := func(d document) document {
		out := document{}
		list, _ := d[field].([]any)
		for _, item := range list {
			entry := item.(document)
			out[entry[key].(string)] = without(entry, key)
		}
		return out
	}
	if was, is := keyed(before), keyed(after); !reflect.DeepEqual(was, is) {
		before[field] = was
		after[field] = is
	}
}

// systemRestarts lists the services of the operating system that a change restarts or reloads.
func systemRestarts(have, next *spec.Config) (list []api.ConfigRestart) {
	render := func(c spec.Config) []File {
		c.Hosts = nil // no service is restarted for these, and they can be long
		c.AuthorizedKeys = nil
		return Render(&c)
	}
	below := func(files []File, dir string) []File {
		return slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !strings.HasPrefix(f.Path, dir) })
	}
	before := render(*have)
	after := render(*next)
	for _, s := range services() {
		if !slices.Equal(below(before, s.dir), below(after, s.dir)) {
			list = append(list, api.ConfigRestart{Unit: s.unit, Action: s.action, Interrupts: s.interrupts})
		}
	}
	return list
}

// siteChanges lists the changes of the site configuration that the plans of the hosts do not show: of settings that
// only the site has, and of those that all hosts override.
func siteChanges(have, next *spec.SiteConfig, hosts []api.HostConfigPlan) []api.FieldChange {
	before := toDocument(inFormOf(have, next))
	after := toDocument(next)
	for _, d := range []document{before, after} {
		for _, section := range []string{"applications", "fencing", "services", "updates"} { // name each field
			if d[section] == nil {
				d[section] = document{}
			}
		}
	}
	shown := map[string]bool{}
	for _, h := range hosts {
		for _, c := range h.Changes {
			shown[strings.Replace(c.Field, "siteAddresses", "addresses", 1)] = true
		}
	}
	return slices.DeleteFunc(changes(before, after), func(c api.FieldChange) bool { return shown[c.Field] })
}

// windowWarnings reports that the update window follows a change of the site's time zone.
func windowWarnings(have, next *spec.SiteConfig) []string {
	was := have.WindowZone()
	is := next.WindowZone()
	if was == "" || is == "" || was == is || next.Updates.Window.TimeZone != "" {
		return nil
	}
	return []string{fmt.Sprintf("The update window moves from time zone %s to %s; to keep it, set "+
		"updates.window.timeZone.", was, is)}
}

// addressWarnings lists the risks of a change of the site addresses.
func addressWarnings(tx *store.Tx, hosts []member, have, next *spec.SiteConfig) (warnings []string) {
	for _, text := range have.Addresses {
		address, _, _ := strings.Cut(text, "/")
		if !slices.ContainsFunc(next.Addresses, func(a string) bool { return strings.HasPrefix(a, address+"/") }) {
			warnings = append(warnings, fmt.Sprintf("The site stops answering at %s: consoles, kubeconfigs and other "+
				"clients that use this address lose their connection.", address))
		}
	}
	for _, text := range next.Addresses {
		prefix, err := netip.ParsePrefix(text)
		if err != nil || slices.Contains(have.Addresses, text) {
			continue
		}
		var outside []string
		for _, h := range hosts {
			if h.config != nil && h.Personality.RunsControlPlane() && !h.inSubnet(tx, prefix) {
				outside = append(outside, h.Name)
			}
		}
		if len(outside) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s is in no subnet of %s: the site does not answer there "+
				"while such a controller is active.", text, strings.Join(outside, ", ")))
		}
	}
	return warnings
}

// inSubnet reports whether the host has an address in the subnet of prefix.
func (m member) inSubnet(tx *store.Tx, prefix netip.Prefix) bool {
	addresses := append(m.config.UniqueAddresses(), parseAddresses(m.Addresses)...)
	if endpoint, err := netip.ParseAddr(endpointOf(tx, m.ID)); err == nil {
		addresses = append(addresses, endpoint)
	}
	return slices.ContainsFunc(addresses, prefix.Contains)
}

func parseAddresses(list []string) (out []netip.Addr) {
	for _, text := range list {
		if address, err := netip.ParseAddr(text); err == nil {
			out = append(out, address)
		}
	}
	return out
}

// subnetWarnings lists where a host's changed interfaces disagree with others in the same subnet. These are not
// errors, because a site changes its prefix length, gateway or MTU one host at a time.
func subnetWarnings(hosts []member, h *api.Host, have, next *spec.Config) (warnings []string) {
	var findings []string
	where := map[string][]string{}
	for _, i := range next.Interfaces {
		if reflect.DeepEqual(interfaceOf(have, i.ID()), &i) {
			continue
		}
		for _, other := range hosts {
			if other.ID == h.ID {
				other.config = next
			}
			if other.config == nil {
				continue
			}
			for _, theirs := range other.config.Flat().Interfaces {
				for _, text := range disagreements(&i, &theirs, other.ID == h.ID) {
					if where[text] == nil {
						findings = append(findings, text)
					}
					where[text] = append(where[text], other.Name)
				}
			}
		}
	}
	for _, text := range findings {
		warnings = append(warnings, text+" on "+strings.Join(slices.Compact(where[text]), ", ")+".")
	}
	return warnings
}

// disagreements compares two interfaces whose subnets overlap.
func disagreements(ours, theirs *spec.Interface, sameHost bool) (list []string) {
	for _, a := range ours.Prefixes() {
		for _, b := range theirs.Prefixes() {
			if !a.Overlaps(b) || a.Addr().IsLinkLocalUnicast() || sameHost && ours.ID() == theirs.ID() {
				continue
			}
			subnet := "Subnet " + a.Masked().String()
			if sameHost {
				list = append(list, subnet+" is on two interfaces, of which only one carries its traffic,")
			}
			if a.Bits() != b.Bits() {
				list = append(list, fmt.Sprintf("%s overlaps %s", subnet, b.Masked()))
			}
			if mtu := cmp.Or(theirs.MTU, spec.EthernetMTU); mtu != cmp.Or(ours.MTU, spec.EthernetMTU) {
				list = append(list, fmt.Sprintf("%s has another MTU, %d,", subnet, mtu))
			}
			if gateway, err := netip.ParseAddr(theirs.Gateway); err == nil && b.Contains(gateway) &&
				ours.Gateway != "" && ours.Gateway != theirs.Gateway {
				list = append(list, fmt.Sprintf("%s has another gateway, %s,", subnet, gateway))
			}
		}
	}
	return list
}
