package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"roost/builder"
	"roost/builder/archive"
	"roost/builder/program"
	"roost/recipes"
)

// programsControl is the control file of the package of compiled programs. The package works with any version of
// roost: a program whose lock has changed is compiled, as it would be without the package.
const programsControl = `Package: roost-programs
Source: roost
Version: %s
Architecture: ` + architecture + `
Maintainer: Roost <roost@localhost>
Section: admin
Priority: optional
Installed-Size: %d
Depends: roost
Enhances: roost
Description: compiled programs for images that roost builds
 Some recipes, such as kubernetes, compile programs from their published
 sources, which takes half an hour or more. With this package, builds of the
 recipes that ship with roost use precompiled programs instead.
`

// makePrograms builds the package of the programs that shipped recipes compile from published modules. Cached programs
// are not compiled again.
func makePrograms(ctx context.Context, dir string, rev revision) (p debPackage, err error) {
	cacheDir, err := archive.DefaultDir(os.Getenv)
	if err != nil {
		return p, err
	}
	cache, err := archive.OpenCache(cacheDir)
	if err != nil {
		return p, err
	}
	defer cache.Close()
	b := &builder.Builder{Cache: cache, Shipped: recipes.FS()}
	fmt.Println("packaging programs: compiling those that are not cached can take half an hour")
	programs, err := b.PublishedPrograms(ctx, func(name string) { fmt.Println("packing", name) })
	if err != nil {
		return p, err
	}
	p = debPackage{rev, rev.packageFile(dir, "roost-programs"), paths(programs)}
	return p, packPrograms(ctx, dir, rev, programs)
}

// paths returns the files of programs, sorted so that their licenses have a reproducible order.
func paths(programs map[*program.Binary]string) (files []string) {
	for b := range programs {
		files = append(files, b.Path)
	}
	slices.Sort(files)
	return files
}

// packPrograms builds the package of the given programs.
func packPrograms(ctx context.Context, dir string, rev revision, programs map[*program.Binary]string) error {
	tree, err := os.MkdirTemp("", "roost-deb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tree)
	programsDir := filepath.Join(tree, "usr/bin", program.PackagedDir)
	if err := errors.Join(os.Chmod(tree, 0o755), os.MkdirAll(programsDir, 0o755)); err != nil {
		return err
	}
	if err := program.WritePackaged(programsDir, programs); err != nil {
		return err
	}
	docs := filepath.Join(tree, "usr/share/doc")
	if err := addMetadata(tree, rev.version, rev.date, paths(programs)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(docs, "roost"), filepath.Join(docs, "roost-programs")); err != nil {
		return err
	}
	size, err := installedSize(tree)
	if err != nil {
		return err
	}
	if err := write(tree, "DEBIAN/control", fmt.Appendf(nil, programsControl, rev.version, size)); err != nil {
		return err
	}
	return packTree(ctx, tree, dir, "roost-programs", rev, "-Znone") // the content is already compressed
}
