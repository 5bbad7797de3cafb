package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkApplications refuses applications that the site cannot install, and a move to another namespace. Only the
// manager of applications can judge a change of clusterWide, which may follow a version that has failed.
func checkApplications(tx *store.Tx, have, next *spec.SiteConfig) error {
	for _, name := range slices.Sorted(maps.Keys(next.Applications)) {
		is := next.Applications[name]
		was, exists := have.Applications[name]
		var err error
		switch {
		case next.Kubernetes == nil:
			err = errors.New("it needs Kubernetes; add the section kubernetes, or remove the application")
		case !next.Kubernetes.UsesSiteRegistry():
			err = errors.New("it needs the site's registry; unset kubernetes.siteRegistry.disabled")
		case exists && was.NamespaceOf(name) != is.NamespaceOf(name):
			err = was.CheckSuccessor(name, &is)
		case !was.Equal(is):
			err = api.CheckHelm(store.Hosts().Scan(tx))
		}
		if err != nil {
			return api.Invalid.Errorf("cannot use application %s: %v", name, err)
		}
	}
	return nil
}

// applicationWarnings describes what the site will do with each changed application.
func applicationWarnings(have, next *spec.SiteConfig) (warnings []string) {
	add := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for _, name := range slices.Sorted(maps.Keys(next.Applications)) {
		is := next.Applications[name]
		was, exists := have.Applications[name]
		switch {
		case !exists:
			add("Helm installs %s in the namespace %s when the site has its entire package.",
				name, is.NamespaceOf(name))
		case !was.SameRelease(is):
			add("Helm upgrades %s, unless it already runs with these settings. The site rolls it back if it is not "+
				"ready within %s.", name, is.TimeLimit())
		}
		if is.ClusterWide && !was.ClusterWide {
			add("The chart of %s gets the rights of a cluster admin, and the namespace %s becomes privileged.",
				name, is.NamespaceOf(name))
		}
	}
	for _, name := range removedApplications(have, next) {
		add("Helm uninstalls %s. Its claims, Secrets and namespace remain.", name)
	}
	return warnings
}

func removedApplications(have, next *spec.SiteConfig) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(have.Applications)), func(name string) bool {
		_, remains := next.Applications[name]
		return remains
	})
}

// recordRemovals permits the site to uninstall the applications that a change removes.
func (m *Manager) recordRemovals(tx *store.Tx, by store.Actor, have *spec.SiteRevision, next *spec.SiteConfig) {
	for _, name := range store.ApplicationRemovals().IDs(tx) {
		if _, isBack := next.Applications[name]; isBack {
			store.ApplicationRemovals().Delete(tx, name)
		}
	}
	for _, name := range removedApplications(have.Config, next) {
		removal := &store.ApplicationRemoval{Schema: 1, By: by.Name}
		removal.Admin = isAdmin(by) || have.Config.Applications[name].ClusterWide // only an admin can have written that
		if m.undo {
			removal.Undoes = have.Revision
		}
		store.ApplicationRemovals().PutAs(tx, name, removal)
	}
}

// withoutOperatorsSecrets returns a configuration without the applications whose secrets an operator may set. Plans
// scramble even those, because the stored application of the same name may be an admin's.
func withoutOperatorsSecrets(by store.Actor, settings document) document {
	list, _ := settings["applications"].(document)
	maps.DeleteFunc(list, func(_ string, entry any) bool {
		fields, _ := entry.(document)
		return by.Role == "operator" && fields["clusterWide"] != true
	})
	return settings
}
