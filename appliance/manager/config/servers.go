package config

import (
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func (m *Manager) guard() egress.Guard { return egress.Guard{Allow: m.config.Allow} }

// checkingServers refuses a site configuration with a new server to which the site would not connect.
func (m *Manager) checkingServers(want siteSource) siteSource {
	return func(tx *store.Tx, have *spec.SiteRevision) (*spec.SiteConfig, error) {
		next, err := want(tx, have)
		if err != nil {
			return nil, err
		}
		var controllers []string
		for _, h := range store.Hosts().Scan(tx) {
			if h.Personality.RunsControlPlane() {
				controllers = append(controllers, h.Addresses...)
			}
		}
		problems := m.guard().SiteProblems
		return next, refuseAdded(problems(next, controllers), problems(have.Config, controllers))
	}
}

// checkServersOfHost is [Manager.checkingServers] for the overrides of a host.
func (m *Manager) checkServersOfHost(have, next *spec.Config, site *spec.SiteConfig) error {
	problems := m.guard().HostProblems
	return refuseAdded(problems(&next.System), problems(&have.System), problems(&site.System))
}
