// Package packer makes the package of a Helm chart on the operator's computer.
//
// It runs the operator's own helm to archive and render the chart, finds the images in the result, and reads them from
// archives or registries. Layers are read only when the package is written or sent, and only those that are needed.
//
// Promises: the digest depends only on the files of the chart and on the images, not on times or file modes; values are
// not a part of the package, and reach helm through its standard input; no error has a secret value.
//
// Rejected: Helm's Go library, which would link most of Kubernetes into roost.
package packer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"roost/appliance/component/registry"
	"roost/appliance/component/registry/pack"
	"roost/appliance/spec"
)

// Variant is one way in which sites install a chart.
type Variant struct {
	Name        string // name of the Helm release
	Application spec.Application
	Source      string // the files that it comes from; may be empty
}

// Request describes a package.
type Request struct {
	Helm       Helm
	Chart      *Chart
	Variants   []Variant // at least one
	ValueFiles []string  // files that override the values of each variant
	Extra      []string  // names of further images
	Platforms  []string
	Sources    *Sources
	Warn       func(text string)
}

// Pack returns a package, and the source of its content.
func Pack(ctx context.Context, r Request) (*pack.Package, pack.Source, error) {
	names, err := r.findImages(ctx)
	if err != nil {
		return nil, nil, err
	}
	wanted := map[registry.Name]bool{} // true for an extra image
	for at, text := range slices.Concat(names, r.Extra) {
		n, err := registry.ParseName(text)
		if err == nil && !n.IsStorable() {
			err = fmt.Errorf("a site's registry cannot store the name %s", n)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("cannot pack %s: %w; correct the values or --image", r.Chart.Name, err)
		}
		wanted[n] = wanted[n] || at >= len(names)
	}
	draft := pack.NewDraft(r.Chart.Chart, r.Chart.Archive)
	var failures []error
	for _, n := range slices.SortedFunc(maps.Keys(wanted), compareNames) {
		from, err := r.Sources.find(ctx, n)
		if err == nil {
			err = draft.AddImage(ctx, pack.Image{Name: n.String(), Extra: wanted[n]}, from, r.Platforms)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("cannot pack image %s: %w", n, err))
		}
	}
	if len(failures) > 0 {
		return nil, nil, errors.Join(failures...)
	}
	p, err := draft.Finish(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot pack %s: %w", r.Chart.Name, err)
	}
	for _, name := range r.Sources.unused() {
		r.Warn(name + " is not packed, because the chart does not use that name; add it with --image if pods need it")
	}
	return p, draft, nil
}

// findImages returns the images of all variants. Some may fail, because no site may have that combination of files.
func (r Request) findImages(ctx context.Context) (names []string, err error) {
	found := make([]*findings, len(r.Variants))
	failures := make([]error, len(r.Variants))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for at, v := range r.Variants {
		group.Go(func() error {
			found[at], failures[at] = r.examine(ctx, v)
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if !slices.Contains(failures, nil) {
		return nil, failures[0]
	}
	all := &findings{}
	for at, f := range found {
		if f == nil {
			r.Warn(fmt.Sprintf("a site that has only these files would fail: %v", failures[at]))
			continue
		}
		all.images = append(all.images, f.images...)
		all.mentions = append(all.mentions, f.mentions...)
		if !r.Variants[at].Application.ClusterWide {
			all.rights = append(all.rights, f.rights...)
		}
	}
	for _, warning := range all.warnings(r.Extra) {
		r.Warn(warning)
	}
	return all.images, nil
}

// examine renders a variant as an installation and as an upgrade.
func (r Request) examine(ctx context.Context, v Variant) (*findings, error) {
	text, err := r.Helm.render(ctx, r.Chart, v, r.ValueFiles)
	if err != nil {
		return nil, err
	}
	// Many charts refuse an upgrade if they cannot look up their passwords in a cluster.
	upgrade, _ := r.Helm.render(ctx, r.Chart, v, r.ValueFiles, "--is-upgrade")
	f, err := scan(slices.Concat(text, []byte("\n---\n"), upgrade), v.Application.NamespaceOf(v.Name))
	if err != nil {
		return nil, fmt.Errorf("cannot read the objects of %s: %w", r.Chart.Name, err)
	}
	return f, nil
}
