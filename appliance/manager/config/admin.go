package config

import (
	"cmp"
	"net/netip"
	"strings"

	"roost/appliance/api"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// hostChange is the effect of a change on one host.
type hostChange struct {
	host       *api.Host
	have, next *spec.Config
}

// isAdmin reports whether an actor may change every setting.
func isAdmin(by store.Actor) bool {
	isManager := by.Role == "" && strings.HasPrefix(by.Name, "manager/") // every caller of the API has a role
	return by.Role == "admin" || isManager
}

// PlanningFor returns a manager whose plans tell why an actor would be refused the change. A reader plans for others,
// so its plans do not.
func (m *Manager) PlanningFor(by store.Actor) *Manager {
	if by.Role == "reader" {
		return m
	}
	return &Manager{config: m.config, author: &by}
}

// refusal returns the text of [api.ConfigPlan.Refusal].
func (m *Manager) refusal(tx *store.Tx, have, next *spec.SiteConfig, hosts []hostChange) string {
	if m.author == nil {
		return ""
	}
	if err := checkAuthor(tx, *m.author, have, next, hosts); err != nil {
		return err.Error()
	}
	return ""
}

// checkAuthor refuses a valid change because of who makes it. have and next are the site's configurations.
func checkAuthor(tx *store.Tx, by store.Actor, have, next *spec.SiteConfig, hosts []hostChange) error {
	if err := requireAdmin(tx, by, have, next, hosts); err != nil {
		return err
	}
	for _, h := range hosts {
		if err := checkLockout(tx, by, h.host, h.have, h.next); err != nil {
			return err
		}
	}
	return nil
}

// requireAdmin refuses a change of a setting that is not listed for operators, and a change of any setting after which
// a firewall admits more. have and next are the site's configurations.
func requireAdmin(tx *store.Tx, by store.Actor, have, next *spec.SiteConfig, hosts []hostChange) error {
	if isAdmin(by) {
		return nil
	}
	setting := have.AdminOnly(next)
	for _, h := range hosts { // a change of the site may also remove overrides
		setting = cmp.Or(setting, h.have.AdminOnly(h.next))
	}
	if setting != "" {
		return api.Denied.Errorf("cannot change %s with the role %s: it can give control of the site's "+
			"hosts or data; ask an admin", setting, cmp.Or(by.Role, "none"))
	}
	if host, source := firewallOpening(tx, have, next, hosts); source.IsValid() {
		return api.Denied.Errorf("cannot make this change with the role %s: the firewall of %s would admit more "+
			"traffic from %s; ask an admin", cmp.Or(by.Role, "none"), host, source)
	}
	return nil
}

// Authorize refuses an approval that gives a host a configuration to which its author could not change the usual one.
// The host is already stored as approved, so the addresses that any approval admits do not count.
func (m *Manager) Authorize(tx *store.Tx, by store.Actor, h *api.Host, usual, next *spec.Config) error {
	site := &spec.SiteConfig{}
	if current := m.site(tx); current != nil {
		site = current.Config
	}
	return requireAdmin(tx, by, site, site, []hostChange{{h, usual, next}})
}

// firewallOpening returns the name of a host whose firewall admits more after a change, and a source that gains access.
// That can be any host, because all admit the addresses and subnets of the others.
func firewallOpening(tx *store.Tx, have, next *spec.SiteConfig, hosts []hostChange) (string, netip.Prefix) {
	former := map[string]*spec.Config{}
	changed := map[string]*spec.Config{}
	for _, h := range hosts {
		former[h.host.ID] = h.have
		changed[h.host.ID] = h.next
	}
	before := firewall.MembersWith(tx, have, former)
	after := firewall.MembersWith(tx, next, changed)
	for _, h := range store.Hosts().Scan(tx) {
		stored := cmp.Or(former[h.ID], store.Configs().Peek(tx, h.ID))
		if stored == nil {
			continue
		}
		if source := firewall.Opening(stored, cmp.Or(changed[h.ID], stored), before, after); source.IsValid() {
			return h.Name, source
		}
	}
	return "", netip.Prefix{}
}
