package config

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/manager/config/supplicant"
	"roost/appliance/spec"
)

// authenticated returns the links of c that use 802.1X, by the kernel's names of their NICs.
func authenticated(c *spec.Config, machine *api.Inventory) map[string]*spec.Link {
	links := map[string]*spec.Link{}
	for _, l := range c.Links() {
		if nics := machine.Select(l.Match); l.Auth != nil && len(nics) > 0 {
			links[nics[0].Name] = l
		}
	}
	return links
}

// authenticate reconciles the supplicants with c. They stay as they are while the hardware is unknown.
func (a *Agent) authenticate(ctx context.Context, c *spec.Config, machine *api.Inventory) error {
	if a.Authenticate == nil || c == nil || len(machine.NICs) == 0 {
		return nil
	}
	return a.Authenticate(ctx, authenticated(c, machine))
}

// checkAuthenticated fails if a NIC with a carrier has not authenticated with its new settings. A response from the
// site proves nothing: the switch may admit the host until a session ends, or another NIC may carry the traffic.
func (a *Agent) checkAuthenticated(ctx context.Context, t *trial) error {
	if len(t.next.Network.Auths()) == 0 {
		return nil
	}
	machine := a.machine()
	before := authenticated(t.previous, machine)
	changed := authenticated(t.next, machine)
	maps.DeleteFunc(changed, func(nic string, l *spec.Link) bool {
		return before[nic] != nil && *before[nic].Auth == *l.Auth
	})
	if len(changed) == 0 {
		return nil
	}
	if err := a.authenticate(ctx, t.next, machine); err != nil { // or the state may be that of the previous settings
		return fmt.Errorf("802.1X authentication failed: %w", err)
	}
	for _, actual := range machine.Links {
		if changed[actual.Name] == nil || actual.State == api.LinkDown || actual.Auth == api.AuthSucceeded {
			continue
		}
		return fmt.Errorf("802.1X authentication of %s failed (see roost host logs %s --unit %s)",
			actual.Name, t.next.Hostname, supplicant.Unit(actual.Name))
	}
	return nil
}

// certificateAlarms returns a condition for each client certificate that expires soon.
func certificateAlarms(host string, c *spec.Config, machine *api.Inventory) (conditions []api.Condition) {
	for nic, l := range authenticated(c, machine) {
		kind, _ := catalogue.Of(c.Alarms, "link-certificate-expiring")
		end, has := l.Auth.Expiry()
		if severity := kind.Evaluate(time.Until(end).Hours()/24, ""); has && severity != "" {
			conditions = append(conditions, api.Condition{
				Kind: kind.ID, Entity: "host/" + host + "/link/" + nic, Severity: api.Severity(severity),
				Text: fmt.Sprintf("%s: the 802.1X certificate of %s is valid until %s", c.Hostname, nic,
					end.UTC().Format(time.DateOnly)),
				Next: "roost host config " + c.Hostname + " --edit",
			})
		}
	}
	return conditions
}

// checkAuth refuses new 802.1X settings that are incomplete, or for which the host may have no supplicant.
func checkAuth(h *api.Host, have, next *spec.Config) error {
	auths := next.Network.Auths()
	s := &h.Software
	switch {
	case len(auths) == 0 || maps.Equal(auths, have.Network.Auths()):
		return nil
	case h.Phase != api.InService: // the approval checks the release
	case !cmp.Or(s.Running, &api.Release{}).Declaration.Has(api.Supplicants):
		return fmt.Errorf("cannot use auth: the release of host %s has no 802.1X supplicant; include "+
			"roost:parts/8021x.yaml in its recipe, and update the host first", h.Name)
	case len(have.Network.Auths()) == 0 && (s.Updating() || s.Rollback != "" || s.Wanted != nil):
		return fmt.Errorf("cannot use auth: host %s is changing its release; wait until roost update status "+
			"shows that it is done", h.Name)
	}
	return cmp.Or(next.Network.CheckSecrets(), checkServerCA(h, have, next))
}

// checkServerCA refuses new and changed entries that would give their credentials to any server. A stored entry remains
// usable, also for a new host that inherits it from the site.
func checkServerCA(h *api.Host, have, next *spec.Config) error {
	before := have.Network.Auths()
	auths := next.Network.Auths()
	for _, name := range slices.Sorted(maps.Keys(auths)) {
		if a := auths[name]; a.CA == "" && a != before[name] && h.Phase == api.InService {
			return fmt.Errorf("cannot use network.ethernets.%s.auth: without ca-certificate, the host would "+
				"authenticate to any server; add the certificate of the authentication server's CA", name)
		}
	}
	return nil
}

// authWarnings lists the risks of changed 802.1X settings.
func authWarnings(h *api.Host, have, next *spec.Config) (warnings []string) {
	before := have.Network.Auths()
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, kept := next.Network.Auths()[name]; !kept {
			warnings = append(warnings, name+" logs off from 802.1X, so its switch port may close.")
		}
	}
	to := h.Software.Fallback
	if to != nil && !to.Declaration.Has(api.Supplicants) && len(before) == 0 && len(next.Network.Auths()) > 0 {
		warnings = append(warnings, fmt.Sprintf("Until you remove auth, the site refuses a rollback to %s %s, "+
			"which has no 802.1X supplicant.", to.Name, to.Version))
	}
	return warnings
}
