package updater

import (
	"bytes"
	"context"
	"debug/pe"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Encryption keeps the state partition accessible to the releases that the updater boots. Its methods must not use the
// EFI system partition.
type Encryption interface {
	// Accept returns why a release with these signers, which may be nil, cannot open the partition.
	Accept(*images.Signers) error
	// Prepare lets the TPM open it for that release, with add-ons that have these kernel arguments.
	Prepare(ctx context.Context, signers *images.Signers, arguments string) error
}

// acceptEncryption returns an error that wraps ErrIncompatible if a release cannot open the state partition.
func (u *Updater) acceptEncryption(signers *images.Signers) error {
	if u.Encryption == nil {
		return nil
	}
	if err := u.Encryption.Accept(signers); err != nil {
		return fmt.Errorf("%w: %w", ErrIncompatible, err)
	}
	return nil
}

// prepareEncryption must succeed before the loader prefers a release, whose add-ons are in place.
func (u *Updater) prepareEncryption(ctx context.Context, esp boot.ESP, next slot.Installed) error {
	if u.Encryption == nil {
		return nil
	}
	files, err := esp.Addons(ukiOf(next))
	if err != nil {
		return err
	}
	return u.Encryption.Prepare(ctx, next.Signers, argumentsOf(files))
}

// argumentsOf returns the kernel arguments that systemd-stub takes from add-ons. Like that, it skips a damaged one.
func argumentsOf(files boot.AddonFiles) string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := pe.NewFile(bytes.NewReader(files[name]))
		if err != nil || f.Section(".cmdline") == nil {
			continue
		}
		if text, err := f.Section(".cmdline").Data(); err == nil {
			list = append(list, string(bytes.TrimRight(text, "\x00")))
		}
	}
	return strings.Join(list, " ")
}

// FallbackSigners returns the signers of the other releases that the host may boot. An element is nil if they are
// unknown. running is the root hash of the running release.
func (u *Updater) FallbackSigners(running string) (list []*images.Signers) {
	s := u.Status()
	records, _ := u.records().List() // without them, a rollback is refused
	for _, i := range records {
		if i.RootHash != running && s.Retired == "" && !refused(s, i) {
			list = append(list, i.Signers)
		}
	}
	return list
}
