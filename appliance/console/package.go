package console

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images/debversion"
	"roost/images/diff"
	"roost/images/sbom"
)

// listedChanges is the number of changed packages that the Updates page shows without a click.
const listedChanges = 10

// Selector returns the release as NAME:VERSION.
func (r releaseView) Selector() string { return r.Name + ":" + string(r.Version) }

// packagesOf returns the packages of a release in the site's depot.
func (p *page) packagesOf(r releaseView) (out []sbom.Package, err error) {
	all, err := get[api.List[api.ReleasePackage]](p, "/v1/releases/"+string(r.Digest)+"/packages")
	for _, one := range all.Items {
		out = append(out, sbom.Package{
			Name: one.Name, Version: debversion.Version(one.Version), Source: one.Source, SHA256: one.SHA256,
		})
	}
	return out, err
}

// packageList is the data of the Packages page.
type packageList struct {
	Release releaseView
	All     int
	Found   []sbom.Package
}

// Packages returns the packages of the page's release that match the filter.
func (p *page) Packages() (*packageList, error) {
	releases, err := p.Releases()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(releases, func(r releaseView) bool { return r.Selector() == p.request.PathValue("release") })
	if i < 0 {
		return nil, api.NotFound.Errorf("cannot find this release; the Updates page lists all")
	}
	p.request.SetPathValue("digest", string(releases[i].Digest))
	all, err := p.packagesOf(releases[i])
	return &packageList{releases[i], len(all), only(all, func(one sbom.Package) bool {
		return strings.Contains(one.Name+" "+string(one.Version)+" "+one.Source, strings.ToLower(p.Search()))
	})}, err
}

// availableUpdate is the newest release of a recipe to which the site can be updated.
type availableUpdate struct {
	To          releaseView
	From        *releaseView // the oldest one that a host runs; nil if the depot has none
	First, Rest []diff.Change
	Changes     int
	Problem     *api.Problem // reason that the packages were not compared
}

// Available returns the updates that can start now, with the packages that they change.
func (p *page) Available() (out []availableUpdate, err error) {
	releases, err := p.Releases()
	for _, to := range releases {
		if !to.Eligible || slices.ContainsFunc(out, func(u availableUpdate) bool { return u.To.Name == to.Name }) {
			continue
		}
		u := availableUpdate{To: to}
		for _, r := range releases {
			if r.Name == to.Name && r.HostCount > 0 && r.Digest != to.Digest {
				u.From = &r
			}
		}
		if err := p.compare(&u); err != nil {
			u.Problem = p.problem(err)
		}
		out = append(out, u)
	}
	return out, err
}

func (p *page) compare(u *availableUpdate) error {
	if u.From == nil {
		return api.NotFound.Errorf("cannot compare the packages: the site's depot does not have the running release")
	}
	from, err := p.packagesOf(*u.From)
	if err != nil {
		return err
	}
	to, err := p.packagesOf(u.To)
	if err != nil {
		return err
	}
	changes := diff.Packages(from, to)
	n := min(listedChanges, len(changes))
	u.First = changes[:n]
	u.Rest = changes[n:]
	u.Changes = len(changes)
	return nil
}
