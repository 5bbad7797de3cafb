package builder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"roost/builder/archive"
	"roost/builder/deb"
	"roost/builder/lock"
	"roost/builder/pack"
	"roost/builder/recipe"
	"roost/images"
)

// addVendors adds a recipe's third-party archives to a request and its source.
func addVendors(r *recipe.Recipe, request *archive.Request, source *archive.Source) error {
	urls := map[string]string{}
	for _, a := range r.Archives {
		keyring, err := deb.ReadKeyring(bytes.NewReader(a.SignedBy))
		if err != nil {
			return fmt.Errorf("%s: cannot use the key of archive %s: %w", a.At, a.Name, err)
		}
		request.Suites = append(request.Suites, a.Name)
		request.Components[a.Name] = a.Components
		request.Vendors[a.Name] = archive.Vendor{Suite: a.Suite, Keyring: keyring}
		urls[a.Name] = a.URL
	}
	return source.Mirror.AddVendors(urls)
}

// vendorsOf returns the URLs of a lock's third-party archives by name.
func vendorsOf(l *lock.Lock) map[string]string {
	urls := map[string]string{}
	for _, s := range l.Suites {
		if s.URL != "" {
			urls[s.Name] = s.URL
		}
	}
	return urls
}

// originOf returns the origin of a locked package. It returns nil for Debian, whose mirrors are interchangeable.
func originOf(p lock.Package, vendors map[string]string) *pack.Origin {
	base, vendor := vendors[p.Suite]
	switch {
	case vendor:
		return &pack.Origin{
			Vendor:     p.Suite,
			Repository: base,
			URL:        base + "/" + (&url.URL{Path: p.File}).EscapedPath(),
		}
	case recipe.IsURL(p.Deb):
		return &pack.Origin{URL: p.Deb}
	case p.Deb != "":
		return &pack.Origin{File: p.Deb}
	}
	return nil
}

// standalone adds the recipe's standalone .deb files to the cache and returns their metadata.
func (w *Builder) standalone(ctx context.Context, r *recipe.Recipe, keep *lock.Lock) (list []deb.Package, err error) {
	for _, want := range r.Packages {
		if want.Deb == "" {
			continue
		}
		var digest images.Digest
		if recipe.IsURL(want.Deb) {
			digest, err = w.discover(ctx, r, want, keep)
		} else {
			digest = want.SHA256
			err = w.addLocalDeb(r, want)
		}
		var p deb.Package
		if err == nil {
			p, err = w.describe(want, digest)
		}
		if err == nil && p.Architecture != "all" && p.Architecture != r.Architecture {
			err = fmt.Errorf("it is for %s, but the recipe is for %s", p.Architecture, r.Architecture)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: cannot use package %s from %s: %w", want.At, want.Name, want.Deb, err)
		}
		list = append(list, p)
	}
	return list, nil
}

// discover fetches the .deb at a URL and returns its digest: the one in the recipe, else the one in keep, else that of
// the file that the URL serves now.
func (w *Builder) discover(
	ctx context.Context, r *recipe.Recipe, want recipe.Package, keep *lock.Lock,
) (images.Digest, error) {
	source, err := w.source("index", r)
	if err != nil {
		return "", err
	}
	if keep != nil {
		for p := range keep.Packages() {
			if p.Deb == want.Deb && (want.SHA256 == "" || want.SHA256 == p.SHA256) {
				item := archive.Item{URL: p.Deb, Size: p.Size, SHA256: p.SHA256}
				return p.SHA256, source.Fetch(ctx, []archive.Item{item})
			}
		}
	}
	if want.SHA256 != "" {
		if _, err := w.Cache.Blob(want.SHA256); err == nil {
			return want.SHA256, nil
		}
	}
	got, err := source.Discover(ctx, want.Deb)
	if err == nil && want.SHA256 != "" && got != want.SHA256 {
		err = fmt.Errorf(
			"its digest is %s, but the recipe expects %s: the file was replaced by the vendor or in transit; "+
				"check the vendor's published digest",
			got.Hex(),
			want.SHA256.Hex(),
		)
	}
	return got, err
}

// describe reads the control file of a .deb in the cache.
func (w *Builder) describe(want recipe.Package, digest images.Digest) (p deb.Package, err error) {
	path, err := w.Cache.Blob(digest)
	if err != nil {
		return p, err
	}
	f, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return p, err
	}
	file, err := deb.Open(f, info.Size())
	if err != nil {
		return p, err
	}
	p, err = file.Package(info.Size(), digest)
	if err != nil {
		return p, err
	}
	if p.Name != want.Name {
		return p, fmt.Errorf("it is package %s: write \"name: %s\"", p.Name, p.Name)
	}
	p.Filename = want.Deb
	return p, nil
}

// addLocalDebs adds the recipe's local .deb files to the cache.
func (w *Builder) addLocalDebs(r *recipe.Recipe) error {
	var errs []error
	for _, want := range r.Packages {
		if want.Deb != "" && !recipe.IsURL(want.Deb) {
			errs = append(errs, w.addLocalDeb(r, want))
		}
	}
	return errors.Join(errs...)
}

func (w *Builder) addLocalDeb(r *recipe.Recipe, want recipe.Package) error {
	if _, err := w.Cache.Blob(want.SHA256); err == nil {
		return nil
	}
	path := want.Deb
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.Source()), path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return w.Cache.AddBlob(want.SHA256, f)
}
