package loader

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"roost/images"
	"roost/images/disk/esp"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/updater/boot"
)

// Loader is a boot loader as the firmware starts it.
type Loader struct {
	Architecture string
	Program      []byte    // signed systemd-boot
	Shim         *uki.Shim // nil if the firmware starts Program itself
}

// New returns the loader of a release.
func New(architecture string, program []byte) *Loader {
	return &Loader{architecture, program, uki.ShimOf(program)}
}

// Digest identifies the loader.
func (l *Loader) Digest() images.Digest { return images.DigestOf(l.Program) }

// Version describes the loader for operators.
func (l *Loader) Version() string {
	if l.Shim == nil {
		return uki.LoaderInfo(l.Program)
	}
	return uki.LoaderVersion(l.Program)
}

// Equal reports whether both have the same files. other may be nil. An installed loader can be without the shim
// that it carries.
func (l *Loader) Equal(other *Loader) bool {
	return other != nil && bytes.Equal(l.Program, other.Program) && (l.Shim == nil) == (other.Shim == nil)
}

// MeasuresLike reports whether both lead to the same PCR 7 and 14. other may be nil.
func (l *Loader) MeasuresLike(other *Loader) bool {
	if other == nil || l.Shim != nil || other.Shim != nil {
		return false
	}
	signer, err := authenticode.Certificate(other.Program)
	if err != nil {
		return false
	}
	own, err := authenticode.Certificate(l.Program)
	return err == nil && own.Equal(signer)
}

// entries returns the paths of the two copies, in the order of the firmware's boot options.
func entries(architecture string) []string {
	return []string{esp.Loader(architecture), esp.FallbackLoader(architecture)}
}

// Read returns the first intact copy of a loader on a partition, or nil. Its signature serves as the checksum, so no
// record of the installed loader is needed.
func Read(e boot.ESP, architecture string) *Loader {
	for _, entry := range entries(architecture) {
		if l := readCopy(e, architecture, entry); l != nil {
			return l
		}
	}
	return nil
}

func readCopy(e boot.ESP, architecture, entry string) *Loader {
	program, _ := e.ReadFile(entry) // an unreadable file is not intact
	l := &Loader{Architecture: architecture, Program: program}
	if uki.LoaderInfo(program) == "" {
		program, _ = e.ReadFile(path.Join(path.Dir(entry), esp.SecondStage(architecture)))
		l = New(architecture, program)
	}
	if signer, err := authenticode.Certificate(program); err != nil || authenticode.Verify(program, signer) != nil ||
		!l.hasCopy(e, entry) {
		return nil
	}
	return l
}

func (l *Loader) hasCopy(e boot.ESP, entry string) bool {
	for name, content := range esp.LoaderCopy(l.Architecture, entry, l.Program, l.Shim) {
		if !e.HasFile(name, content) {
			return false
		}
	}
	return true
}

// Installed reports whether a partition has both copies of the loader.
func (l *Loader) Installed(e boot.ESP) bool {
	return !slices.ContainsFunc(entries(l.Architecture), func(entry string) bool { return !l.hasCopy(e, entry) })
}

// Install replaces the copies on a partition that differ from the loader, one after the other and a damaged one first.
func (l *Loader) Install(ctx context.Context, e boot.ESP) error {
	if config, _ := e.ReadFile(esp.LoaderConf); len(config) == 0 {
		if err := e.WriteFile(ctx, esp.LoaderConf, []byte(esp.Config)); err != nil {
			return err
		}
	}
	order := entries(l.Architecture)
	if readCopy(e, l.Architecture, order[1]) == nil {
		slices.Reverse(order)
	}
	for _, entry := range order {
		if err := l.installCopy(ctx, e, entry); err != nil {
			return fmt.Errorf("cannot install the boot loader: %w", err)
		}
	}
	if l.Shim == nil {
		return e.RemoveFile(esp.Certificate)
	}
	return e.WriteFile(ctx, esp.Certificate, l.Shim.Certificate)
}

func (l *Loader) installCopy(ctx context.Context, e boot.ESP, entry string) error {
	if l.Shim == nil {
		if err := e.WriteFile(ctx, entry, l.Program); err != nil {
			return err
		}
		dir := path.Dir(entry) + "/"
		return errors.Join(e.RemoveFile(dir+esp.SecondStage(l.Architecture)),
			e.RemoveFile(dir+esp.MokManager(l.Architecture)))
	}
	if l.hasCopy(e, entry) {
		return nil
	}
	// shim is missing while its other files change, because it waits for a key press if it rejects one of them.
	if err := e.RemoveFile(entry); err != nil {
		return err
	}
	files := esp.LoaderCopy(l.Architecture, entry, l.Program, l.Shim)
	delete(files, entry)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := e.WriteFile(ctx, name, files[name]); err != nil {
			return err
		}
	}
	return e.WriteFile(ctx, entry, l.Shim.Program)
}
