package api

import (
	"fmt"
	"maps"
	"slices"

	"roost/appliance/spec"
	"roost/images"
)

// Series returns the series of a component that the host runs, or "" if it does not run it or does not report it.
func (h *Host) Series(component string) images.Version { return h.AllSeries()[component] }

// AllSeries returns the series of the components that the host runs, by component.
func (h *Host) AllSeries() map[string]images.Version {
	all := map[string]images.Version{}
	if h.Software.Running == nil {
		return all
	}
	for _, c := range h.Components {
		if s := h.Software.Running.Declaration.Of(c.Family()); s != nil {
			all[s.Component] = s.Name
		}
	}
	return all
}

// SeriesOf returns the series of a component in the release, or "". r may be nil.
func (r *Release) SeriesOf(component string) images.Version {
	if r == nil || r.Declaration.Of(component) == nil {
		return ""
	}
	return r.Declaration.Of(component).Name
}

// SiteData is the state of a site that restricts which releases can run in it.
type SiteData struct {
	Auth   bool                      // a NIC uses 802.1X
	Series map[string]images.Version // series of the stored data, by component

	Shortened spec.Links // VLANs whose names release 0.4 cannot derive
}

// Check returns why a release cannot run in the site, or nil. The caller prefixes the action and the release. The hint
// names a release to install first, if depot has one.
func (d SiteData) Check(release *Release, depot []Release) *Problem {
	if err := release.Declaration.CheckSupported(); err != nil {
		return &Problem{Kind: Conflict, Detail: err.Error()}
	}
	if d.Auth && !release.Declaration.Has(images.FeatureSupplicant) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it has no 802.1X supplicant, and would disconnect a NIC with auth",
			Hint:   "use a release whose recipe includes roost:parts/8021x.yaml, or first remove auth from the NIC",
		}
	}
	if len(d.Shortened) > 0 && release.BuiltBy() < images.CurrentLevel {
		link := d.Shortened[0]
		return &Problem{
			Kind: Conflict,
			Detail: fmt.Sprintf("it was built with Roost 0.4, which cannot shorten the name %s.%d for %s, and would "+
				"refuse the configuration", link.Lower[0], link.VLAN, link.Field),
			Hint: fmt.Sprintf("first add %s: {link: %s, id: %d, mtu: %d} to network.vlans, which keeps its name",
				link.Name, link.Lower[0], link.VLAN, link.MTU),
		}
	}
	for _, component := range slices.Sorted(maps.Keys(d.Series)) {
		if err := release.Declaration.CheckData(component, d.Series[component]); err != nil {
			return &Problem{Kind: Conflict, Detail: err.Error(), Hint: d.hint(release, component, depot)}
		}
	}
	return nil
}

// CheckInstall returns why a new machine cannot join the site with a release, or nil. It must have the series that a
// controller runs, because it takes no part in an upgrade. The caller prefixes the action and the release.
func CheckInstall(release *Release, hosts []*Host) *Problem {
	if why := CheckOutdated(release, hosts); why != nil {
		return why
	}
	running := map[string][]images.Version{}
	for _, h := range hosts {
		for component, series := range h.AllSeries() {
			if h.Personality.RunsControlPlane() {
				running[component] = append(running[component], series)
			}
		}
	}
	why := SiteData{}.Check(release, nil)
	for _, component := range slices.Sorted(maps.Keys(running)) {
		s := release.Declaration.Of(component)
		if why == nil && s != nil && !slices.Contains(running[component], s.Name) {
			why = Conflict.Errorf("it has %s %s, and the controllers run %s", component, s.Name, running[component][0])
		}
	}
	if why != nil {
		why.Hint = "name the release that the site runs with --release; roost release list shows it"
	}
	return why
}

// CheckPersonality returns why a host of a personality cannot run a release, or nil. The caller prefixes the action
// and the release.
func CheckPersonality(release *Release, p Personality) *Problem {
	if p == "witness" || !release.Declaration.Has(images.FeatureWitness) {
		return nil
	}
	return &Problem{
		Kind: Conflict, Detail: "it is only for the personality witness",
		Hint: "use a release of another recipe for this host; roost release list shows them",
	}
}

// hint returns the next step after a release was refused for the series of a component.
func (d SiteData) hint(release *Release, component string, depot []Release) string {
	from := d.Series[component]
	to := release.Declaration.Of(component)
	if to.Name.Compare(from) < 0 || to.Accepts(from) || len(to.Follows) == 0 {
		return fmt.Sprintf("use a release with %s %s", component, from)
	}
	var best *Release
	for i, r := range depot {
		s := r.Declaration.Of(component)
		between := s != nil && s.Name.Compare(from) > 0 && s.Name.Compare(to.Name) < 0
		if between && r.Name == release.Name && d.Check(&r, nil) == nil &&
			(best == nil || r.Version.Compare(best.Version) > 0) {
			best = &depot[i]
		}
	}
	if best != nil {
		return fmt.Sprintf("first update to %s:%s, which has %s %s",
			best.Name, best.Version, component, best.Declaration.Of(component).Name)
	}
	return fmt.Sprintf("first update to a release with %s %s", component, to.Follows[0])
}
