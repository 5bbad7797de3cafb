package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"roost/images"
)

const (
	// addonTrial ends the base name of the copy of a UKI that tries other add-ons. It sorts before the original.
	addonTrial = "_with_addons" // frozen: no version or rebuild has a name that ends like this
	addonTries = 2

	// systemd-stub loads BASE.efi.extra.d/*.addon.efi, whatever counters the UKI's name has (get_extra_dir in util.c).
	extraSuffix = suffix + ".extra.d"
	addonSuffix = ".addon.efi"
)

// AddonFiles is the content of a UKI's add-on directory, by file name.
type AddonFiles map[string][]byte

// FilesOf returns the files of add-ons.
func FilesOf(addons images.Addons) AddonFiles {
	files := AddonFiles{}
	for _, a := range addons {
		files[a.Name+addonSuffix] = a.File
	}
	return files
}

// Names returns the sorted names of the add-ons.
func (f AddonFiles) Names() (names []string) {
	for file := range f {
		names = append(names, strings.TrimSuffix(file, addonSuffix))
	}
	slices.Sort(names)
	return names
}

// Equal reports whether both have the same files with the same content.
func (f AddonFiles) Equal(other AddonFiles) bool { return maps.EqualFunc(f, other, bytes.Equal) }

// AddonTrial returns the copy of the UKI that tries other add-ons.
func (u UKI) AddonTrial() UKI {
	u.Base += addonTrial
	return u
}

func (u UKI) addonDir() string { return u.Base + extraSuffix + "/" }

// AddonTrialFiles returns the files that [ESP.ArmAddons] writes, by path below EFI/Linux, for a partition that is being
// formatted. content is that of the UKI.
func (u UKI) AddonTrialFiles(content []byte, addons AddonFiles) map[string][]byte {
	trial := u.AddonTrial()
	files := map[string][]byte{Name{Base: trial.Base, Counted: true, Left: addonTries}.String(): content}
	for name, data := range addons {
		files[trial.addonDir()+name] = data
	}
	return files
}

// Addons reads the add-ons of a UKI.
func (e ESP) Addons(uki UKI) (AddonFiles, error) {
	paths, err := e.Volume.Extras()
	if err != nil {
		return nil, fmt.Errorf("cannot list the EFI system partition: %w", err)
	}
	files := AddonFiles{}
	for _, path := range paths {
		if !uki.hasAddon(path) {
			continue
		}
		f, err := e.Volume.Open(path)
		if err != nil {
			return nil, fmt.Errorf("cannot open %s: %w", path, err)
		}
		_, name, _ := strings.Cut(path, "/")
		files[name], err = io.ReadAll(io.LimitReader(f, images.MaxDocument))
		if err = errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", path, err)
		}
	}
	return files, nil
}

func (u UKI) hasAddon(path string) bool {
	dir, _, _ := strings.Cut(path, "/")
	return strings.EqualFold(dir+"/", u.addonDir())
}

// SetAddons replaces the add-ons of a UKI and reads them back. A power cut can leave any subset of the old or the new
// ones, so the loader must prefer another UKI meanwhile, or count the boots of this one.
func (e ESP) SetAddons(ctx context.Context, uki UKI, want AddonFiles) error {
	have, err := e.Addons(uki)
	if err != nil || have.Equal(want) {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if err := e.remove(uki.addonDir() + name); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		open := func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(want[name])), nil }
		if err := e.fill(ctx, uki.addonDir()+name, UKI{Size: int64(len(want[name]))}, open); err != nil {
			return err
		}
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	have, err = e.Addons(uki)
	if err == nil && !have.Equal(want) {
		return fmt.Errorf("cannot read back %s: its content differs", uki.addonDir())
	}
	return err
}

// ArmAddons prepares a trial boot of a committed UKI with other add-ons. The UKI and its own add-ons are not changed,
// and boot again once the tries are used up.
func (e ESP) ArmAddons(ctx context.Context, uki UKI, want AddonFiles) error {
	name, ok, err := e.Find(uki)
	if err != nil {
		return err
	}
	if !ok || name.Counted { // the loader would prefer the copy even without tries
		return fmt.Errorf("cannot try kernel add-ons with %s: it is not marked good; update the host", uki.Base)
	}
	have, err := e.Addons(uki.AddonTrial())
	if err == nil && !have.Equal(want) {
		err = e.EndAddonTrial(ctx, uki)
	}
	if err == nil {
		err = e.SetAddons(ctx, uki.AddonTrial(), want)
	}
	if err != nil {
		return err
	}
	return e.Arm(ctx, uki.AddonTrial(), addonTries, e.opener(uki))
}

// CommitAddons makes the add-ons on trial those of the UKI. The copy is marked good first, so that it boots while the
// UKI's own add-ons are incomplete.
func (e ESP) CommitAddons(ctx context.Context, uki UKI) error {
	trial := uki.AddonTrial()
	source := uki
	if e.Intact(uki) != nil {
		source = trial
	}
	if err := e.ensure(ctx, trial, Name{Base: trial.Base}, e.opener(source)); err != nil {
		return fmt.Errorf("cannot commit the add-ons of %s: %w", uki.Base, err)
	}
	files, err := e.Addons(trial)
	if err == nil {
		err = e.SetAddons(ctx, uki, files)
	}
	if err != nil {
		return err
	}
	return e.discardTrial(ctx, uki)
}

// EndAddonTrial discards the add-ons on trial, if any. If their commit was interrupted, it completes that instead.
func (e ESP) EndAddonTrial(ctx context.Context, uki UKI) error {
	name, ok, err := e.Find(uki.AddonTrial())
	switch {
	case err != nil:
		return err
	case ok && !name.Counted:
		return e.CommitAddons(ctx, uki)
	}
	return e.discardTrial(ctx, uki)
}

// discardTrial removes the copy of a UKI. If only the copy is intact, it first repairs the original.
func (e ESP) discardTrial(ctx context.Context, uki UKI) error {
	trial := uki.AddonTrial()
	if e.Intact(trial) == nil && e.Intact(uki) != nil {
		if err := e.ensure(ctx, uki, Name{Base: uki.Base}, e.opener(trial)); err != nil {
			return fmt.Errorf("cannot repair %s: %w", uki.Base, err)
		}
	}
	return e.discard(ctx, trial)
}

// discard removes a UKI, and then its add-ons.
func (e ESP) discard(ctx context.Context, uki UKI) error {
	if err := e.removeNames(uki, func(Name) bool { return true }); err != nil {
		return err
	}
	return e.SetAddons(ctx, uki, nil)
}
