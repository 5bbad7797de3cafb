package loader

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"roost/images/disk/esp"
	"roost/updater/boot"
)

// Rescue is the content of the rescue partition.
type Rescue struct {
	Loader *Loader
	UKI    boot.UKI
	// Trial gives the UKI boot counters. A boot then proves that the loader counts, on which every fallback depends,
	// and the initrd restarts after a failure as in any trial.
	Trial bool
}

// Write formats the rescue partition and reads it back, unless it has this content. The UKI and its add-ons come from
// the primary partition, so both boot with the same command line.
func (r Rescue) Write(ctx context.Context, to Partition, primary boot.ESP) error {
	addons, err := primary.Addons(r.UKI)
	if err != nil {
		return err
	}
	uki := r.UKI
	name := boot.Name{Base: r.UKI.Base}
	if r.Trial {
		uki = uki.LoaderTrial()
		name = boot.Name{Base: uki.Base, Counted: true, Left: 1}
	}
	verify := func(e boot.ESP) error {
		if have, err := e.Addons(uki); err != nil || !have.Equal(addons) || !r.Loader.Installed(e) {
			return errors.Join(errors.New("its loader or add-ons differ"), err)
		}
		return e.Verify(name.String(), uki)
	}
	if to.Use(ctx, verify) == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	image, err := primary.Open(r.UKI)
	if err != nil {
		return err
	}
	defer image.Close()
	l := r.Loader
	files := append(esp.LoaderFiles(l.Architecture, l.Program, l.Shim, entries(l.Architecture)...),
		esp.File{Path: esp.LoaderConf, Content: strings.NewReader(esp.Config)},
		esp.File{Path: path.Join(esp.UKIDirectory, name.String()), Content: image})
	for _, file := range slices.Sorted(maps.Keys(addons)) {
		files = append(files, esp.File{Path: path.Join(esp.UKIDirectory, uki.AddonPath(file)),
			Content: bytes.NewReader(addons[file])})
	}
	if err = to.Format(files); err == nil {
		err = to.Use(ctx, verify)
	}
	if err != nil {
		return fmt.Errorf("cannot write the rescue partition: %w", err)
	}
	return nil
}
