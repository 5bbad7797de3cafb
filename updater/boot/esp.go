package boot

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"roost/images"
)

// UKI is one unified kernel image that belongs on the partition.
type UKI struct {
	Base   string        `json:"base"`   // file name without counters; see BaseName
	Digest images.Digest `json:"digest"` // digest of the file
	Size   int64         `json:"size"`   // bytes
}

// ESP manages the UKIs of one host. Only one process may use it at a time.
type ESP struct {
	Volume Volume
}

// ErrNotFound means that the partition has no intact copy of a UKI.
var ErrNotFound = errors.New("no intact copy on the EFI system partition")

// temporary is the suffix of a UKI while it is being written. The loader ignores such files.
const temporary = ".new"

// Find returns the name of a UKI that the loader would prefer: the name without counters, or else the one with the
// most tries left.
func (e ESP) Find(uki UKI) (Name, bool, error) {
	names, err := e.named(uki)
	if err != nil || len(names) == 0 {
		return Name{}, false, err
	}
	return names[0], true, nil
}

// named returns all names of a UKI, best first, including aliases. FAT stores a long name in entries before the short
// one. If an interrupted rename left only the short entry, the file appears under an alias without counters, such as
// EDGE_2~1.EFI.
func (e ESP) named(uki UKI) ([]Name, error) {
	files, err := e.Volume.Names()
	if err != nil {
		return nil, fmt.Errorf("cannot list the EFI system partition: %w", err)
	}
	var names []Name
	for _, file := range files {
		name, ok := ParseName(file)
		if ok && e.belongs(file, uki) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b Name) int {
		if a.Counted != b.Counted {
			if a.Counted {
				return 1
			}
			return -1
		}
		return b.Left - a.Left
	})
	return names, nil
}

// belongs reports whether a file is a name or an alias of a UKI. The copy for a trial has the same content,
// so only its exact name identifies it.
func (e ESP) belongs(file string, uki UKI) bool {
	name, _ := ParseName(file)
	copied := strings.HasSuffix(name.Base, addonTrial) || strings.HasSuffix(uki.Base, addonTrial)
	copied = copied || strings.HasSuffix(name.Base, loaderTrial) || strings.HasSuffix(uki.Base, loaderTrial)
	return strings.EqualFold(name.Base, uki.Base) ||
		!copied && strings.Contains(file, "~") && e.Verify(file, uki) == nil
}

// Arm prepares a trial boot: the loader will prefer the UKI for tries attempts. open provides its content. The file is
// written under a name that the loader ignores, synced, read back and verified, and only then renamed. An already
// armed UKI is left unchanged, so repeating Arm does not restore used tries.
func (e ESP) Arm(ctx context.Context, uki UKI, tries int, open func(context.Context) (io.ReadCloser, error)) error {
	if tries < 1 || tries > 9 {
		return fmt.Errorf("cannot arm %s: %d tries, want 1 to 9", uki.Base, tries)
	}
	name := Name{Base: uki.Base, Counted: true, Left: tries}
	if err := e.ensure(ctx, uki, name, open); err != nil {
		return fmt.Errorf("cannot arm %s: %w", uki.Base, err)
	}
	return nil
}

// ensure guarantees an intact copy of the UKI under a name equivalent to want: any name with tries left if want is on
// trial, and otherwise exactly want. It then removes all other names of the UKI.
func (e ESP) ensure(ctx context.Context, uki UKI, want Name, open func(context.Context) (io.ReadCloser, error)) error {
	names, err := e.named(uki)
	if err != nil {
		return err
	}
	var kept *Name
	for _, name := range names {
		if !satisfies(name, want) {
			continue
		}
		if err := e.Verify(name.String(), uki); err == nil {
			kept = &name
			break
		}
	}
	if kept == nil {
		if err := e.write(ctx, uki, want, open); err != nil {
			return err
		}
		kept = &want
	}
	return e.removeOthers(uki, *kept)
}

func satisfies(have, want Name) bool {
	if !want.Counted || want.Left == 0 {
		return have == want
	}
	return have.Counted && have.Left > 0
}

func (e ESP) write(ctx context.Context, uki UKI, name Name, open func(context.Context) (io.ReadCloser, error)) error {
	part := uki.Base + temporary
	if err := e.fill(ctx, part, uki, open); err != nil {
		return err
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	if err := e.Verify(part, uki); err != nil {
		return fmt.Errorf("cannot read back: %w", err)
	}
	if err := e.removeConflicts(uki, name); err != nil {
		return err
	}
	if err := e.Volume.Rename(part, name.String()); err != nil {
		return fmt.Errorf("cannot rename %s to %s: %w", part, name, err)
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	return nil
}

func (e ESP) fill(ctx context.Context, part string, uki UKI, open func(context.Context) (io.ReadCloser, error)) error {
	source, err := open(ctx)
	if errors.Is(err, ErrNotFound) && e.Verify(part, uki) == nil {
		return nil // an interrupted rename left the only copy under this name
	}
	if err != nil {
		return err
	}
	defer source.Close()
	f, err := e.Volume.Create(part)
	if err != nil {
		return fmt.Errorf("cannot create %s: %w", part, err)
	}
	n, err := io.Copy(f, io.LimitReader(source, uki.Size+1))
	if err == nil && n != uki.Size {
		err = fmt.Errorf("got %d bytes, want %d", n, uki.Size)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = e.Volume.Remove(part) // frees the space now; otherwise Collect does
		return fmt.Errorf("cannot write %s: %w", part, err)
	}
	return nil
}

// Verify checks the digest and size of a file against uki.
func (e ESP) Verify(file string, uki UKI) error {
	f, err := e.Volume.Open(file)
	if err != nil {
		return fmt.Errorf("cannot open %s: %w", file, err)
	}
	defer f.Close()
	h := sha256.New()
	n, err := io.Copy(h, f)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", file, err)
	}
	if got := images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil))); got != uki.Digest || n != uki.Size {
		return fmt.Errorf("cannot verify %s: %d bytes with digest %s, want %d with %s", file,
			n, got, uki.Size, uki.Digest)
	}
	return nil
}

// Commit marks a UKI as good by removing the counters from its name. It copies instead of renaming, so that the
// running version always has a file.
func (e ESP) Commit(ctx context.Context, uki UKI) error {
	if err := e.relabel(ctx, uki, Name{Base: uki.Base}); err != nil {
		return fmt.Errorf("cannot commit %s: %w", uki.Base, err)
	}
	return nil
}

// Demote sorts a UKI after all others without removing it, so that an older version can get a trial boot. Commit
// undoes it.
func (e ESP) Demote(ctx context.Context, uki UKI) error {
	if err := e.relabel(ctx, uki, Name{Base: uki.Base, Counted: true}); err != nil {
		return fmt.Errorf("cannot demote %s: %w", uki.Base, err)
	}
	return nil
}

func (e ESP) relabel(ctx context.Context, uki UKI, name Name) error {
	return e.ensure(ctx, uki, name, e.opener(uki))
}

func (e ESP) opener(uki UKI) func(context.Context) (io.ReadCloser, error) {
	return func(context.Context) (io.ReadCloser, error) { return e.intact(uki) }
}

// intact opens an intact copy of a UKI under any of its names.
func (e ESP) intact(uki UKI) (io.ReadCloser, error) {
	names, err := e.named(uki)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if e.Verify(name.String(), uki) == nil {
			return e.Volume.Open(name.String())
		}
	}
	return nil, fmt.Errorf("%s: %w", uki.Base, ErrNotFound)
}

// Intact returns nil if the partition has an intact copy of a UKI under any name, and otherwise ErrNotFound.
func (e ESP) Intact(uki UKI) error {
	source, err := e.intact(uki)
	if err != nil {
		return err
	}
	return source.Close()
}

// Copy writes an intact copy of a UKI to w.
func (e ESP) Copy(w io.Writer, uki UKI) error {
	source, err := e.intact(uki)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, source)
	return errors.Join(err, source.Close())
}

// Adopt describes the existing file for base as a UKI, for a host that lost its own record of it.
func (e ESP) Adopt(base string) (UKI, error) {
	name, ok, err := e.Find(UKI{Base: base})
	if err != nil {
		return UKI{}, err
	}
	if !ok {
		return UKI{}, fmt.Errorf("%s: %w", base, ErrNotFound)
	}
	f, err := e.Volume.Open(name.String())
	if err != nil {
		return UKI{}, fmt.Errorf("cannot open %s: %w", name, err)
	}
	defer f.Close()
	h := sha256.New()
	size, err := io.Copy(h, f)
	if err != nil {
		return UKI{}, fmt.Errorf("cannot read %s: %w", name, err)
	}
	return UKI{Base: name.Base, Digest: images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil))), Size: size}, nil
}

// Available returns the bytes that would be free after Collect(keep...).
func (e ESP) Available(keep ...UKI) (int64, error) {
	_, free, err := e.Volume.Space()
	if err != nil {
		return 0, fmt.Errorf("cannot measure the EFI system partition: %w", err)
	}
	files, err := e.unneeded(keep)
	if err != nil {
		return 0, err
	}
	for _, file := range files {
		size, err := e.Volume.Size(file)
		if err != nil {
			return 0, fmt.Errorf("cannot measure %s: %w", file, err)
		}
		free += size
	}
	return free, nil
}

// MarkBad sorts a UKI after all others. A plain rename is enough: the file need not survive a power cut, as long as no
// good name of it does.
func (e ESP) MarkBad(uki UKI) error {
	names, err := e.named(uki)
	if err != nil {
		return err
	}
	bad := Name{Base: uki.Base, Counted: true, Done: 1}
	for _, name := range names {
		bad.Done = max(bad.Done, name.Done)
	}
	for _, name := range names {
		if name.Bad() && strings.EqualFold(name.Base, uki.Base) {
			bad = name
		}
	}
	for i, name := range names {
		switch {
		case name == bad:
		case i == 0 && !slices.Contains(names, bad):
			err = e.Volume.Rename(name.String(), bad.String())
		default:
			err = e.remove(name.String())
		}
		if err != nil {
			return fmt.Errorf("cannot mark %s bad: %w", name, err)
		}
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	return nil
}

// Collect removes all temporary files and all UKIs that are not in keep, with their add-ons. It first verifies each UKI
// in keep. If one is damaged it removes nothing, because a seemingly unneeded file may be the only bootable one.
func (e ESP) Collect(keep ...UKI) error {
	for _, uki := range keep {
		source, err := e.intact(uki)
		if err != nil {
			return fmt.Errorf("cannot clean up the EFI system partition: %w", err)
		}
		source.Close()
	}
	files, err := e.unneeded(keep)
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := e.remove(file); err != nil {
			return err
		}
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	return nil
}

// unneeded returns the files that Collect would remove.
func (e ESP) unneeded(keep []UKI) ([]string, error) {
	files, err := e.Volume.Names()
	if err != nil {
		return nil, fmt.Errorf("cannot list the EFI system partition: %w", err)
	}
	addons, err := e.Volume.Extras()
	if err != nil {
		return nil, fmt.Errorf("cannot list the EFI system partition: %w", err)
	}
	return slices.DeleteFunc(append(files, addons...), func(file string) bool {
		if strings.Contains(file, "/") {
			return slices.ContainsFunc(keep, func(u UKI) bool {
				return u.hasAddon(file) || u.AddonTrial().hasAddon(file)
			})
		}
		if _, ok := ParseName(file); !ok {
			return !strings.HasSuffix(file, temporary) // keep unrelated files
		}
		return slices.ContainsFunc(keep, func(u UKI) bool {
			return e.belongs(file, u) || e.belongs(file, u.AddonTrial())
		})
	}), nil
}

// removeConflicts removes the names that conflict with the new name: the name itself and, before a trial, all counted
// names. If the name that the loader would count down to already exists, the loader does not count, and a panicking
// version would boot forever.
func (e ESP) removeConflicts(uki UKI, name Name) error {
	return e.removeNames(uki, func(have Name) bool {
		return have == name || have.Counted && name.Counted && name.Left > 0
	})
}

// removeOthers removes all names of a UKI but one.
func (e ESP) removeOthers(uki UKI, keep Name) error {
	return e.removeNames(uki, func(have Name) bool { return have != keep })
}

// removeNames durably removes the matching names of a UKI.
func (e ESP) removeNames(uki UKI, match func(Name) bool) error {
	names, err := e.named(uki)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(n Name) bool { return !match(n) })
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		if err := e.remove(name.String()); err != nil {
			return err
		}
	}
	if err := e.Volume.Sync(); err != nil {
		return fmt.Errorf("cannot sync the EFI system partition: %w", err)
	}
	return nil
}

func (e ESP) remove(file string) error {
	if err := e.Volume.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot remove %s: %w", file, err)
	}
	return nil
}
