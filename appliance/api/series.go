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

// Has reports whether the release declares a feature. r may be nil.
func (r *Release) Has(feature string) bool { return r != nil && r.Declaration.Has(feature) }

// Unserved returns what stops working if the host changes to a release. Unlike [SiteData.Check], it rules out no
// release, because no data is lost. c is the host's configuration, and may be nil.
func (h *Host) Unserved(c *spec.Config, to *Release) (list []string) {
	loses := func(feature string) bool { return h.Software.Running.Has(feature) && !to.Has(feature) }
	if h.LocalVolumes > 0 && loses(images.FeatureLocalVolumes) {
		list = append(list, fmt.Sprintf("pods cannot mount the local volumes of %s (%d) until it is updated again, "+
			"but their data is kept", h.Name, h.LocalVolumes))
	}
	if c != nil && c.Kubernetes.Pool() != nil && h.Personality.RunsControlPlane() && loses(images.FeatureAddressPool) {
		list = append(list, fmt.Sprintf("services and ingresses at %s are unreachable while %s is the active "+
			"controller, unless you first remove kubernetes.loadBalancerPool", c.Kubernetes.LoadBalancerPool, h.Name))
	}
	return list
}

// SiteData is the state of a site that restricts which releases can run in it.
type SiteData struct {
	Clustered bool                      // see [Placement]
	Cloud     *Cloud                    // see [Placement]
	Network   bool                      // see [spec.Config.NeedsNetworkSupport]
	Netplan   bool                      // see [spec.Config.NeedsNetplanSupport]
	Auth      bool                      // a NIC uses 802.1X
	CephDisks bool                      // see [spec.Ceph.NeedsDiskSupport]
	Series    map[string]images.Version // of the stored data, by component

	LargeStore bool // Kubernetes has more than its default share of the store
	Retired    bool // see [Accounts]
	VMImages   bool // see [spec.Config.NeedsImageSupport]

	RotatedSecrets bool // the secrets of a component were replaced
}

// Check returns why a release cannot run in the site, or nil. The caller prefixes the action and the release. The hint
// names a release to install first, if depot has one.
func (d SiteData) Check(release *Release, depot []Release) *Problem {
	if d.Clustered && !release.Declaration.Has(Placements) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports components on only one controller, and the site runs them on several",
			Hint:   "use a release that was built with this version of roost, or a later one",
		}
	}
	if d.Cloud != nil && !release.Declaration.Has(Hypervisors) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports OpenStack on only one host, and the site runs it on several",
			Hint:   "use a release that was built with this version of roost, or a later one",
		}
	}
	if d.Network && !release.Declaration.Has(Networks) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports neither the section network nor IPv6 ranges, and would disconnect hosts",
			Hint:   "use a release that was built with this version of roost, or a later one",
		}
	}
	if d.Netplan && !release.Declaration.Has(Netplan) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports neither netplan's defaults nor the link settings of Roost 0.4, and would change links",
			Hint: "use a later release; or in the configurations of the site and its hosts, set networkDefaults to " +
				"legacy, and remove settings such as macaddress, offloads, bridge and dhcp: external",
		}
	}
	if d.Auth && !release.Declaration.Has(Supplicants) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it has no 802.1X supplicant, and would disconnect a NIC with auth",
			Hint:   "use a release whose recipe includes roost:parts/8021x.yaml, or first remove auth from the NIC",
		}
	}
	if d.CephDisks && release.Declaration.Of(images.Ceph) != nil && !release.Declaration.Has(CephDisks) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports neither Ceph's device classes nor singleCopyWrites, and could remove replicas",
			Hint: "in roost site config --edit, set ceph.deviceClass to any, and remove poolClasses and " +
				"singleCopyWrites; then wait until roost site status lists no operation",
		}
	}
	if d.VMImages && release.Declaration.Of(images.OpenStack) != nil &&
		!release.Declaration.Has(images.FeatureVMImages) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it supports only the formats qcow2 and raw in openstack.images",
			Hint:   "remove the other formats with roost site config --edit; the images remain",
		}
	}
	if d.LargeStore && !release.Declaration.Has(images.FeatureStoreShare) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it does not support kubernetes.storeShare, and would make a store above 512 MiB read-only",
			Hint: "use a later release; or delete objects until the store is below 320 MiB, and run " +
				"roost site config unset kubernetes.storeShare",
		}
	}
	if d.RotatedSecrets && !release.Declaration.Has(images.FeatureSecretRotation) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it would use the secrets that roost site rotate-secrets has replaced",
			Hint:   "use a release that was built with this version of roost, or a later one",
		}
	}
	if d.Retired && !release.Declaration.Has(images.FeatureAccounts) {
		return &Problem{
			Kind:   Conflict,
			Detail: "it needs the shared credentials of Ceph and OpenStack, which the site has retired",
			Hint:   "use a release that was built with this version of roost, or a later one",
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
func CheckInstall(release *Release, p *Placement, hosts []*Host) *Problem {
	running := map[string][]images.Version{}
	for _, h := range hosts {
		for component, series := range h.AllSeries() {
			if h.Personality.RunsControlPlane() {
				running[component] = append(running[component], series)
			}
		}
	}
	why := SiteData{Clustered: p.Clustered, Cloud: p.Cloud, RotatedSecrets: p.Secrets.Rotated()}.Check(release, nil)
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

// hint returns the next step after a release was refused for the series of a component.
func (d SiteData) hint(release *Release, component string, depot []Release) string {
	from, to := d.Series[component], release.Declaration.Of(component)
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

// hasClusters reports whether any host runs a component that spreads over the controllers.
func hasClusters(hosts []*Host) bool {
	return slices.ContainsFunc(hosts, func(h *Host) bool {
		return h.Component(images.Kubernetes) != nil || h.Component(images.Ceph) != nil
	})
}

// SpreadNote returns the warning for an update to a release with placements, or "" if the site already has them or
// nothing would spread. The command line uses it too, because the site then still runs a release without it.
func SpreadNote(hosts []*Host) string {
	controllers, earlier := 0, false
	for _, h := range hosts {
		if h.Phase != InService {
			continue
		}
		if h.Personality.RunsControlPlane() {
			controllers++
		}
		earlier = earlier || !slices.Contains(h.Supports, Placements)
	}
	if controllers < 2 || !earlier || !hasClusters(hosts) {
		return ""
	}
	return "once all hosts have committed this release, Kubernetes and Ceph spread over the controllers, and no host " +
		"can go back to the previous release; to test it first, leave a controller out with --only"
}

// ApprovalNote returns the warning for the approval of a further controller, or "" if that does not end a rollback.
func ApprovalNote(hosts []*Host) string {
	for _, h := range hosts {
		if to := h.Software.Fallback; to != nil && !to.Declaration.Has(Placements) &&
			slices.Contains(h.Supports, Placements) && hasClusters(hosts) {
			return fmt.Sprintf("with a further controller, Kubernetes and Ceph spread over the controllers, and no "+
				"host can go back to %s %s", to.Name, to.Version)
		}
	}
	return ""
}
