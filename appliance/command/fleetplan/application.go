package fleetplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/spec/patch"
	"roost/images/depot"
)

const applicationsField = "applications"

// applicationChanges is what an order changes about applications.
type applicationChanges struct {
	changed  bool
	packages []string // packages that the last order does not have
	removed  []string // names of the applications that the last order does not remove yet
}

func orderedApplications(config patch.Object) (packages map[string]string, removed []string) {
	text, _ := json.Marshal(patch.Object{applicationsField: config[applicationsField]}) // it was decoded from JSON
	return fleet.OrderedApplications(text)
}

func namesPackage(config patch.Object) bool {
	packages, _ := orderedApplications(config)
	return len(packages) > 0
}

// compareApplications compares two patches. It replaces those of their differences that name a digest or a removed
// application with one readable line for each application.
func compareApplications(
	before, after patch.Object, differences []string, version func(ref string) string,
) (a applicationChanges, lines []string) {
	section := after[applicationsField]
	a.changed = section != nil && !reflect.DeepEqual(before[applicationsField], section)
	was, wasRemoved := orderedApplications(before)
	is, removed := orderedApplications(after)
	replace := func(name, text string, prefixes ...string) {
		lines = append(lines, "application "+name+": "+text)
		differences = slices.DeleteFunc(differences, func(line string) bool {
			rest, isAbout := strings.CutPrefix(line, applicationsField+"."+name)
			return isAbout && slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(rest, p) })
		})
	}
	for _, name := range slices.Sorted(maps.Keys(is)) {
		switch was[name] {
		case is[name]:
			continue
		case "":
			replace(name, version(is[name]), ".package:", ":")
		default:
			replace(name, version(was[name])+" → "+version(is[name]), ".package:")
		}
		a.packages = append(a.packages, is[name])
	}
	for _, name := range removed {
		if !slices.Contains(wasRemoved, name) {
			a.removed = append(a.removed, name)
			replace(name, "is removed where it runs; its claims remain", ".", ":")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if is[name] == "" && !slices.Contains(removed, name) {
			replace(name, "no longer owned; it keeps running, unless you write "+name+": null", ".package:")
		}
	}
	return a, append(lines, differences...)
}

// checkRemoval refuses files that remove all applications at once. A site removes only those that its order names.
func checkRemoval(files patch.Object) error {
	if section, named := files[applicationsField]; named && section == nil {
		return errors.New("cannot remove the entire section applications: write NAME: null for each one to remove")
	}
	return nil
}

// hubPackages reads packages from the hub, each once. Their digests verify them.
type hubPackages struct {
	hub  *hubclient.Client
	read map[string]readPackage // results by NAME@DIGEST
}

type readPackage struct {
	version api.ApplicationVersion
	err     error
}

func (h *hubPackages) get(ctx context.Context, ref string) readPackage {
	result, known := h.read[ref]
	if !known {
		result.version.Package = ref
		result.version.Chart, result.err = h.chartVersion(ctx, ref)
		h.read[ref] = result
	}
	return result
}

func (h *hubPackages) chartVersion(ctx context.Context, text string) (string, error) {
	ref, err := pack.ParseRef(text)
	if err != nil {
		return "", err
	}
	from, err := depot.Open(ctx, "docker://"+link.Host, depot.Options{Transport: h.hub.Transport()})
	if err != nil {
		return "", err
	}
	p, err := pack.Read(ctx, from, ref)
	if errors.Is(err, depot.ErrNotFound) {
		return "", fmt.Errorf("the hub does not have the package %s; send it with roost app push, or use "+
			"--skip-validation if the sites have it", ref)
	} else if err != nil {
		return "", err
	}
	return p.Chart.Version, nil
}

// checkPackages returns an error unless the hub can deliver the new packages of an order.
func (p *Plan) checkPackages(a applicationChanges) error {
	for _, ref := range a.packages {
		if err := p.packages.read[ref].err; err != nil && p.Out == "" && !p.SkipChecks {
			return err
		}
	}
	return nil
}

// applicationNotes returns what a plan shows of an order's applications besides their changes.
func (p *Plan) applicationNotes(a applicationChanges) (notes []string) {
	switch {
	case p.Out != "":
		for _, ref := range a.packages {
			notes = append(notes, "needs the package "+ref+"; carry its file, too, and run roost app push first")
		}
	case a.changed && !p.Now:
		notes = append(notes, "begins in the site's update window, if it has one; see --now")
	}
	return notes
}

// removedApplications returns the names of the applications that the orders remove.
func (p *Plan) removedApplications() (names []string) {
	for _, o := range p.Orders {
		names = append(names, o.removes...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
