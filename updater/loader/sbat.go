package loader

import (
	"cmp"
	"fmt"
	"io"

	"roost/images/uki"
	"roost/updater/boot"
)

// CheckRevocations returns an error if a trial of the loader could leave the host unbootable because of SBAT. A shim
// that the current level revokes powers the machine off. A new shim raises the level as soon as it runs, so it must
// not revoke the files on the primary partition, which boot after a failed trial.
func (l *Loader) CheckRevocations(current uki.SBATLevel, primary boot.ESP) error {
	if l.Shim == nil {
		return nil
	}
	next, err := l.Shim.Level()
	if err != nil {
		return err
	}
	if err := cmp.Or(l.revokedBy(current), l.revokedBy(next)); err != nil {
		return fmt.Errorf("it is revoked by SBAT: %w", err)
	}
	if old := Read(primary, l.Architecture); old != nil && old.Shim != nil {
		if err := old.revokedBy(next); err != nil {
			return fmt.Errorf("its shim would revoke the installed loader, leaving no fallback: %w", err)
		}
	}
	names, err := primary.Volume.Names()
	for _, name := range names {
		if _, ok := boot.ParseName(name); ok && err == nil {
			err = checkUKI(next, primary, name)
		}
	}
	return err
}

func (l *Loader) revokedBy(level uki.SBATLevel) error {
	return cmp.Or(level.Check(l.Shim.Program), level.Check(l.Program))
}

func checkUKI(level uki.SBATLevel, e boot.ESP, name string) error {
	f, err := e.Volume.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	image, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	if err := level.Check(image); err != nil {
		return fmt.Errorf("its shim would revoke %s: %w", name, err)
	}
	return nil
}
