package config

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// componentWarnings names the components that a change enables for a host, and that its running release does not have.
// They are not errors, because a site may be configured before it is updated.
func componentWarnings(h *api.Host, have, next *spec.Config) (warnings []string) {
	release := h.Software.Running
	if release == nil || release.Declaration == nil || h.Phase != api.InService {
		return nil
	}
	for _, family := range api.Families() {
		if needsComponent(h, next, family) && !needsComponent(h, have, family) && release.SeriesOf(family) == "" {
			warnings = append(warnings, fmt.Sprintf("%s cannot start, because release %s %s does not have it; build "+
				"a recipe that has it, such as %s, and update to that with roost update start --change-recipe.",
				api.Describe(family).Title, release.Name, release.Version, family))
		}
	}
	return warnings
}

// needsComponent reports whether a configuration gives a host a part in a family of components.
func needsComponent(h *api.Host, c *spec.Config, family string) bool {
	switch family {
	case api.Kubernetes:
		return c.Kubernetes != nil && h.Personality != "witness"
	case api.Ceph:
		return c.Ceph != nil && (h.Personality.RunsControlPlane() || len(c.Ceph.On(h.Name)) > 0)
	case api.OpenStack:
		return c.OpenStack != nil && (h.Personality.RunsControlPlane() || h.Personality.RunsWorkloads())
	}
	return false
}
