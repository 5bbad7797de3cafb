package images

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Declaration states which sites a release can run in. Site and host check it before the download. Releases that were
// built before declarations existed have none, and the methods accept nil for those.
type Declaration struct {
	// Release of Roost that built the image, such as 5 for 0.5; absent up to release 0.4.
	Level Level `json:"level,omitempty"`

	Series   []Series `json:"series,omitempty"`   // versions of the components whose data has a versioned format
	Features []string `json:"features,omitempty"` // features of its recipe, and those that release 0.4 checks
	Addons   []string `json:"addons,omitempty"`   // names of the kernel add-ons that a host can select
	// Digest of the boot loader that hosts install with the release.
	Loader Digest `json:"loader,omitempty"`
}

// LoaderPath is the file in an image that repeats the signed boot loader of its release, so that a host can install
// and repair the loader without its site.
const LoaderPath = "/usr/lib/roost/loader.efi"

// LoaderDigest returns the digest of the boot loader that the release installs, or "".
func (d *Declaration) LoaderDigest() Digest {
	if d == nil {
		return ""
	}
	return d.Loader
}

// Series is the version of a component in a release. Versions of one series share the format of their data.
type Series struct {
	Component string    `json:"component"`         // kubernetes, ceph or openstack
	Name      Version   `json:"name"`              // name of the series, such as 1.37, 18 or 2025.1
	Follows   []Version `json:"follows,omitempty"` // other series whose data it can start with, oldest first
}

// Features that depend on the recipe. What depends only on the version of Roost is decided by the [Level].
const (
	// FeatureSupplicant means that hosts can authenticate NICs by IEEE 802.1X.
	FeatureSupplicant = "supplicant"
	// FeatureHelm means that controllers can install applications.
	FeatureHelm = "helm"
	// FeatureWitness means that the release is only for a witness: of Ceph, it has only the monitor.
	FeatureWitness = "witness"
	// FeatureCephUpgrade means that the release can take part in an upgrade to a new major version of Ceph. With a
	// later version than the cluster's, it starts no daemon until an operator has confirmed the upgrade.
	FeatureCephUpgrade = "ceph-upgrade"
)

// Components with a series.
const (
	Kubernetes = "kubernetes"
	Ceph       = "ceph"
	OpenStack  = "openstack"
)

// Declare returns the declaration of a release that this version of Roost builds from components.
func Declare(components []Component) *Declaration {
	d := &Declaration{Level: CurrentLevel, Features: strings.Fields(release04Features)}
	for _, c := range components {
		if s, ok := seriesOf(c); ok && d.Of(s.Component) == nil {
			d.Series = append(d.Series, s)
		}
		if c.Name == "8021x" { // recipes/parts/8021x.yaml
			d.Features = append(d.Features, FeatureSupplicant)
		}
		if c.Name == "helm" { // recipes/parts/helm.yaml
			d.Features = append(d.Features, FeatureHelm)
		}
		if c.Name == "witness" { // recipes/witness.yaml
			d.Features = append(d.Features, FeatureWitness)
		}
	}
	if s := d.Of(Ceph); s != nil && CephName(s.Name) != "" {
		d.Features = append(d.Features, FeatureCephUpgrade)
	}
	slices.SortFunc(d.Series, func(a, b Series) int { return strings.Compare(a.Component, b.Component) })
	return d
}

// CephName returns the name of a major version of Ceph, or "" if Roost cannot upgrade a cluster to it.
func CephName(series Version) string {
	return map[Version]string{"18": "reef", "19": "squid", "20": "tentacle"}[series]
}

// seriesOf applies the upgrade policy of a component's project to its version.
func seriesOf(c Component) (s Series, ok bool) {
	version := c.Version[strings.IndexByte(c.Version, ':')+1:] // without Debian's epoch
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return s, false
	}
	switch c.Name {
	case Kubernetes: // "Version skew policy": no minor version is skipped. One back is the rollback.
		name := func(minor int) Version { return Version(fmt.Sprintf("%d.%d", major, minor)) }
		return Series{Kubernetes, name(minor), []Version{name(minor - 1), name(minor + 1)}}, minor > 0
	case Ceph: // release notes: upgrades from the two previous major versions, and no downgrade
		name := func(major int) Version { return Version(strconv.Itoa(major)) }
		return Series{Ceph, name(major), []Version{name(major - 2), name(major - 1)}}, major > 1
	case "openstack-controller", "openstack-compute": // their version is Nova's, and Nova 27 is 2023.1
		name := func(nova int) Version { return Version(fmt.Sprintf("%d.%d", 2023+(nova-27)/2, 1+(nova-27)%2)) }
		s = Series{OpenStack, name(major), []Version{name(major - 1)}}
		if major%2 == 1 { // "Release cadence": the first series of a year may skip one
			s.Follows = []Version{name(major - 2), name(major - 1)}
		}
		return s, major >= 29
	}
	return s, false
}

// Of returns the series of a component, or nil if the release does not declare one.
func (d *Declaration) Of(component string) *Series {
	if d == nil {
		return nil
	}
	if i := slices.IndexFunc(d.Series, func(s Series) bool { return s.Component == component }); i >= 0 {
		return &d.Series[i]
	}
	return nil
}

// Has reports whether the release declares a feature.
func (d *Declaration) Has(feature string) bool {
	return d != nil && slices.Contains(d.Features, feature)
}

// Accepts reports whether the series can start with data of another. A nil series is unknown, and accepts all.
func (s *Series) Accepts(data Version) bool {
	return s == nil || s.Name == data || slices.Contains(s.Follows, data)
}

// CheckData returns why the release cannot start a component with the data of a series, or nil.
func (d *Declaration) CheckData(component string, data Version) error {
	switch s := d.Of(component); {
	case s == nil:
	case !s.Accepts(data) && s.Name.Compare(data) < 0:
		return fmt.Errorf("its %s %s cannot go back from %s", component, s.Name, data)
	case !s.Accepts(data):
		return fmt.Errorf("its %s %s cannot directly follow %s", component, s.Name, data)
	case component == Ceph && s.Name != data && !d.Has(FeatureCephUpgrade):
		return fmt.Errorf("the Roost that built it cannot upgrade ceph from %s to %s", data, s.Name)
	}
	return nil
}

func (d *Declaration) validate() error {
	if d == nil {
		return nil
	}
	if len(d.Series) > maxList || len(d.Features) > maxList {
		return fmt.Errorf("%d series and %d features, limit %d", len(d.Series), len(d.Features), maxList)
	}
	words := slices.Concat(d.Features, d.Addons)
	for i, s := range d.Series {
		if d.Of(s.Component) != &d.Series[i] {
			return fmt.Errorf("component %s has two series", s.Component)
		}
		for _, name := range append([]Version{s.Name}, s.Follows...) {
			if _, err := ParseVersion(string(name)); err != nil {
				return err
			}
		}
		words = append(words, s.Component)
	}
	for _, word := range words {
		if err := validateWord(word); err != nil {
			return err
		}
	}
	return nil
}
