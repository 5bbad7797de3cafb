package updater

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"roost/images"
	"roost/images/delta"
	"roost/updater/boot"
	"roost/updater/slot"
)

// DeltaProgress receives the bytes of a delta that are stored, its size, and the bytes that it saves.
type DeltaProgress func(done, total, saved int64)

// rootReader is implemented by Slots that can provide the base of a delta.
type rootReader interface {
	OpenRoot(slot.ID) (slot.View, error)
}

// deltaDir is a directory with downloaded deltas. An update and the stage each have their own.
type deltaDir string

// download stores the delta from the running release to source in dir, and returns a source that produces the parts
// from it, which the caller closes. It returns nil if there is no such delta. It changes no slot, and a repeated call
// downloads only what is missing.
func (u *Updater) download(ctx context.Context, source *Source, dir deltaDir, progress DeltaProgress) (*Source, error) {
	slots, ok := u.Slots.(rootReader)
	if !ok || dir == "" || source.Delta == nil {
		return nil, nil
	}
	m, err := u.machine(ctx)
	if err != nil {
		return nil, err
	}
	dir.remove(source.Manifest, u.Log)
	d, err := source.Delta(ctx, m.Running.Manifest, dir.path(source, "layers"), progress)
	if d == nil || err != nil {
		return nil, err
	}
	if err := u.rebuildUKI(ctx, source, dir, d, m.Running); err != nil {
		return nil, fmt.Errorf("cannot rebuild the UKI: %w", err)
	}
	running := slot.A
	if m.Spare.ID == slot.A {
		running = slot.B
	}
	// The slot is read directly. Through dm-verity, a damaged block could stop the host instead of failing a digest.
	root, err := slots.OpenRoot(running)
	if err != nil {
		return nil, err
	}
	return &Source{Manifest: source.Manifest, Release: source.Release, Close: root.Close,
		Open: func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
			if kind == images.KindUKI {
				return dir.openUKI(source)
			}
			return d.Apply(ctx, kind, root)
		}}, nil
}

func (dir deltaDir) path(source *Source, name string) string {
	return filepath.Join(string(dir), source.Manifest.Hex(), name)
}

// removeDeltas deletes the deltas of updates.
func (u *Updater) removeDeltas() { deltaDir(u.Deltas).remove("", u.Log) }

// remove deletes the downloads of all releases except keep, which may be empty.
func (dir deltaDir) remove(keep images.Digest, log *slog.Logger) {
	entries, _ := os.ReadDir(string(dir)) // it does not exist before the first delta
	for _, e := range entries {
		if e.Name() == keep.Hex() {
			continue
		}
		if err := os.RemoveAll(filepath.Join(string(dir), e.Name())); err != nil {
			log.Warn("cannot remove a downloaded delta", "error", err)
		}
	}
}

// rebuildUKI stores the target's UKI beside the delta. The file is not synced, because each use verifies it.
func (u *Updater) rebuildUKI(
	ctx context.Context, source *Source, dir deltaDir, d *delta.Delta, running slot.Installed,
) error {
	base, err := os.Create(dir.path(source, "base.efi")) // a patch needs random access
	if err != nil {
		return err
	}
	defer base.Close()
	err = u.Boot.Use(ctx, func(esp boot.ESP) error { return esp.Copy(base, ukiOf(running)) })
	if err != nil {
		return err
	}
	content, err := d.Apply(ctx, images.KindUKI, base)
	if err != nil {
		return err
	}
	defer content.Close()
	f, err := os.Create(dir.path(source, string(images.KindUKI)))
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	verified, err := dir.openUKI(source)
	if err != nil {
		return err
	}
	return verified.Close()
}

// openUKI opens the result of rebuildUKI, if it has the signed digest.
func (dir deltaDir) openUKI(source *Source) (io.ReadCloser, error) {
	f, err := os.Open(dir.path(source, string(images.KindUKI)))
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	want := source.Release.UKI
	_, err = io.Copy(sum, io.NewSectionReader(f, 0, want.Size+1))
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != want.Digest.Hex() {
		err = fmt.Errorf("it does not have the digest %s", want.Digest)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// writeByDelta calls write with the parts from a delta, and reports whether that succeeded.
func (u *Updater) writeByDelta(ctx context.Context, source *Source, write func(*Source) error) bool {
	var counted int64
	rebuilt, err := u.download(ctx, source, deltaDir(u.Deltas), func(done, _, saved int64) {
		u.count(max(done-counted, 0))
		counted = max(counted, done)
		u.saved.Store(saved)
	})
	if rebuilt != nil {
		defer rebuilt.close()
		if err = write(u.metered(rebuilt)); err == nil {
			u.Log.Info("wrote the slot from a delta", "downloaded", counted, "saved", u.saved.Load())
			return true
		}
	}
	u.saved.Store(0)
	if err != nil && ctx.Err() == nil {
		u.Log.Warn("cannot update by delta, downloading the full image", "error", err)
		u.removeDeltas()
	}
	return false
}
