package builder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"roost/builder/program"
	"roost/builder/recipe"
	"roost/builder/toolchain"
	"roost/images"
)

// initProgram is the package of the initrd's init, which every image has.
const initProgram = "./appliance/initrd"

// OwnPrograms lists the packages of Roost's own module that shipped recipes compile into images.
func OwnPrograms(shipped fs.FS) ([]string, error) {
	names, _, err := recipe.ShippedNames(shipped)
	if err != nil {
		return nil, err
	}
	own := []string{initProgram}
	for _, name := range names {
		r, err := recipe.Loader{Shipped: shipped}.Load(recipe.Shipped + name)
		if err != nil {
			return nil, err
		}
		for _, p := range r.Programs {
			if _, published := p.Locked(); !published && !slices.Contains(own, p.Package) {
				own = append(own, p.Package)
			}
		}
	}
	return own, nil
}

// PublishedPrograms returns the programs that shipped recipes build from published modules, with their names. Programs
// that are not cached are compiled, which is slow. begin is called before each program.
func (w *Builder) PublishedPrograms(
	ctx context.Context,
	begin func(name string),
) (programs map[*program.Binary]string, err error) {
	names, _, err := recipe.ShippedNames(w.Shipped)
	if err != nil {
		return nil, err
	}
	compiler, err := w.compiler("compile")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, compiler.Toolchains.Close()) }()
	programs = map[*program.Binary]string{}
	known := map[images.Digest]bool{}
	begun := []string{}
	for _, name := range names {
		r, err := w.Load(recipe.Shipped + name)
		if err != nil {
			return nil, err
		}
		l, err := w.ReadLock(r)
		if err != nil {
			return nil, err
		}
		for _, p := range r.Programs {
			pin, ok := l.Program(p.Name)
			if !ok {
				continue // built from Roost's own sources
			}
			if !slices.Contains(begun, p.Name) {
				begin(p.Name)
				begun = append(begun, p.Name)
			}
			b, err := compiler.Compile(ctx, p, pin, r.Architecture)
			if err != nil {
				return nil, err
			}
			if !known[b.Source] {
				known[b.Source] = true
				programs[b] = p.Name
			}
		}
	}
	return programs, nil
}

// compiler returns a compiler for published modules that reports progress as stage. The caller must close its
// toolchains.
func (w *Builder) compiler(stage string) (program.Compiler, error) {
	sums, err := fs.ReadFile(w.Shipped, "toolchains.sum")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return program.Compiler{}, fmt.Errorf("cannot read the checksums of Go toolchains: %w", err)
	}
	toolchains := &toolchain.Store{Cache: w.Cache, Sums: sums, Offline: w.Offline, Progress: func(done, total int64) {
		w.watch(Event{Stage: stage, Text: "Go toolchain", Bytes: done, Total: total})
	}}
	return program.Compiler{Cache: w.Cache, Toolchains: toolchains, Offline: w.Offline}, nil
}
