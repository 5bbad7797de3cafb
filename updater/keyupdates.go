package updater

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"roost/images"
	"roost/images/durable"
	"roost/images/uki/authenticode"
	"roost/updater/secureboot"
)

// SecureBoot is the firmware's key store and the files that it verifies. *secureboot.Machine implements it.
type SecureBoot interface {
	Keys() (secureboot.Keys, error)
	Files(context.Context) (secureboot.Files, error)
	Append(images.KeyUpdate) error
}

// skippedFile lists the key updates that were due for the last armed release, but were not written.
const skippedFile = "key-updates.json"

type skippedUpdate struct {
	images.KeyUpdate
	Reason string `json:"reason"`
}

func signerOf(s *images.Signers) images.Digest { return cmp.Or(s, &images.Signers{}).SecureBoot }

// checkSigner refuses a signer that the firmware would not boot, even after the updates.
func (u *Updater) checkSigner(signer images.Digest, updates []images.KeyUpdate) error {
	if u.SecureBoot == nil {
		return nil
	}
	keys, err := u.SecureBoot.Keys()
	if err != nil { // an update must remain possible, and a refused UKI falls back
		u.Log.Warn("cannot check the signer of a release", "error", err)
		return nil
	}
	return keys.Check(signer, signerOf(u.Signers), updates)
}

// checkSignerOf is checkSigner for a release that is not downloaded yet. If its document does not name the signer,
// that of its boot loader is used, which is small.
func (u *Updater) checkSignerOf(ctx context.Context, source *Source) error {
	signer := signerOf(source.Release.Signers)
	if signer == "" && u.SecureBoot != nil {
		loader, err := source.Open(ctx, images.KindLoader)
		if err != nil {
			return err
		}
		defer loader.Close()
		signer, err = authenticode.Signer(loader)
		if err != nil {
			return err
		}
	}
	return u.checkSigner(signer, source.Release.KeyUpdates)
}

// updateKeys writes the key updates of the release that is armed next. It fails only if the release then cannot boot:
// firmware that refuses a write must not block all updates. The next release repeats a skipped update.
func (u *Updater) updateKeys(ctx context.Context, r *images.Release) error {
	if u.SecureBoot == nil {
		return nil
	}
	keys, err := u.SecureBoot.Keys()
	if err != nil {
		u.Log.Warn("cannot update the Secure Boot keys", "error", err)
		return nil
	}
	var skipped []skippedUpdate
	for _, update := range keys.Due(r.KeyUpdates) {
		err := u.writeKey(ctx, update, signerOf(r.Signers))
		if err == nil {
			u.Log.Info("added a Secure Boot certificate", "variable", update.Variable, "id", update.Certificate)
			continue
		}
		err = fmt.Errorf("certificate %.19s was not added to %s: %w", update.Certificate, update.Variable, err)
		needed := update.Certificate == signerOf(r.Signers) && u.checkSigner(update.Certificate, nil) != nil
		if needed || ctx.Err() != nil {
			return err
		}
		u.Log.Warn("skipped an update of the Secure Boot keys", "error", err)
		update.Data = nil
		skipped = append(skipped, skippedUpdate{update, err.Error()})
	}
	if len(skipped) == 0 {
		return u.Journal.Remove(skippedFile)
	}
	data, err := json.Marshal(skipped)
	if err != nil {
		return err
	}
	return u.Journal.Write(skippedFile, data)
}

func (u *Updater) writeKey(ctx context.Context, update images.KeyUpdate, next images.Digest) error {
	if update.Variable == "dbx" {
		files, err := u.SecureBoot.Files(ctx)
		if err := cmp.Or(err, files.CheckRevocation(update.Certificate, next)); err != nil {
			return err
		}
	}
	if u.BeforeFirmwareChange != nil {
		if err := u.BeforeFirmwareChange(ctx, "an update of the firmware's "+update.Variable); err != nil {
			return err
		}
	}
	if err := u.SecureBoot.Append(update); err != nil {
		return fmt.Errorf("the firmware refused the write: %w", err)
	}
	keys, err := u.SecureBoot.Keys()
	if err == nil && len(keys.Due([]images.KeyUpdate{update})) > 0 {
		return errors.New("the firmware ignored the write")
	}
	return err
}

// SkippedKeyUpdate returns why the firmware, which has these keys, is missing a key update of the last release, or nil.
func (u *Updater) SkippedKeyUpdate(keys secureboot.Keys) error {
	var list []skippedUpdate
	if _, err := durable.ReadJSON(u.Journal.Read, skippedFile, &list); err != nil {
		return fmt.Errorf("cannot read %s: %w", skippedFile, err)
	}
	due := func(s skippedUpdate) bool { return len(keys.Due([]images.KeyUpdate{s.KeyUpdate})) > 0 }
	if i := slices.IndexFunc(list, due); i >= 0 {
		return errors.New(list[i].Reason)
	}
	return nil
}
