package builder

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/depot"
	"roost/images/disk"
	"roost/images/disk/media"
	"roost/images/disk/medium"
	"roost/images/durable"
	"roost/images/keys"
	"roost/images/output"
	"roost/images/release"
	"roost/images/rootfs"
	"roost/images/uki"
	"roost/images/uki/authenticode"
)

// WriteDisk writes a raw disk image of size bytes (0 means the release's minimum) that boots the release from slot A.
// The write is atomic: after an error, the previous file is intact.
func WriteDisk(ctx context.Context, r *depot.Release, path string, size int64) error {
	needs := r.Document.Needs
	if size == 0 {
		size = needs.Disk
	}
	return writeMedium(ctx, r, path, media.DiskOutput(), func(f *os.File, p media.Parts) error {
		return media.WriteDisk(f, size, disk.Layout{Slot: needs.Slot, Verity: needs.Verity}, p)
	})
}

// WriteISO writes an ISO image that boots the release from an optical drive or a USB stick.
func WriteISO(ctx context.Context, r *depot.Release, path string) error {
	if err := r.Document.Declaration.CheckSupported(); err != nil {
		return fmt.Errorf("cannot create an ISO image of %s %s: %w", r.Document.Name, r.Document.Version, err)
	}
	return writeMedium(ctx, r, path, media.ISOOutput(), func(f *os.File, p media.Parts) error {
		name := f.Name() + ".tar"
		if err := depot.Export(ctx, name, depot.CopyOptions{}, r); err != nil {
			return err
		}
		defer os.Remove(name)
		archive, err := os.Open(name)
		if err != nil {
			return err
		}
		defer archive.Close()
		info, err := archive.Stat()
		if err != nil {
			return err
		}
		return media.WriteInstaller(f, p, media.Part{Content: archive, Size: info.Size()}, medium.Header{
			Root: r.Manifest.Parts[images.KindRoot].Digest, Verity: r.Manifest.Parts[images.KindVerity].Digest,
			Memory: r.Document.Needs.Memory,
		})
	})
}

func writeMedium(
	ctx context.Context, r *depot.Release, path string, of output.Kind, write func(*os.File, media.Parts) error,
) error {
	d := r.Document
	p := media.Parts{Name: d.Name, Version: d.Version, RootHash: d.RootHash, Created: d.Created,
		Architecture: d.Architecture}
	for kind, to := range map[images.Kind]*media.Part{images.KindUKI: &p.UKI, images.KindRoot: &p.Root,
		images.KindVerity: &p.Verity} {
		body, part, err := r.Content(ctx, kind)
		if err != nil {
			return err
		}
		defer body.Close()
		*to = media.Part{Content: body, Size: part.Size}
	}
	var err error
	p.Loader, err = loaderOf(ctx, r)
	if err != nil {
		return err
	}
	return writeImage(path, of, func(f *os.File) error { return write(f, p) })
}

// WriteEnrollment writes an ISO image that enrolls the Secure Boot keys of a set on a machine whose firmware is in
// Setup Mode. It uses the release's boot loader.
func WriteEnrollment(ctx context.Context, r *depot.Release, set *keys.Set, path string) error {
	e := media.Enrollment{Name: r.Document.Name + " keys", Created: r.Document.Created,
		Architecture: r.Document.Architecture, Updates: map[string][]byte{}}
	var err error
	e.Loader, err = loaderOf(ctx, r)
	if err != nil {
		return err
	}
	for _, use := range []string{keys.PK, keys.KEK, keys.DB} {
		e.Updates[use], err = set.Update(use)
		if err != nil {
			return err
		}
	}
	return writeImage(path, media.ISOOutput(), func(f *os.File) error { return media.WriteEnrollment(f, e) })
}

func loaderOf(ctx context.Context, r *depot.Release) ([]byte, error) {
	body, _, err := r.Content(ctx, images.KindLoader)
	if err != nil {
		return nil, err
	}
	loader, err := io.ReadAll(body)
	if err := errors.Join(err, body.Close()); err != nil {
		return nil, fmt.Errorf("cannot read the boot loader: %w", err)
	}
	return loader, nil
}

// writeImage is like writeFile, but replaces only an image of the same kind.
func writeImage(path string, of output.Kind, write func(f *os.File) error) error {
	return writeFile(path, func(f *os.File) error {
		if err := of.Check(path); err != nil {
			return err
		}
		return write(f)
	})
}

// writeFile writes a file atomically, under a temporary name until it is complete and synced. The temporary name is
// fixed, so the next run reuses the leftovers of a killed one.
func writeFile(path string, write func(f *os.File) error) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("cannot write %s: it is not a regular file; write a new file and copy it to the device with dd",
			path)
	}
	partial := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".partial")
	f, err := os.OpenFile(partial, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", path, explainFull(err, path))
	}
	// The lock is on the file, not on its name: another process may have just finished and renamed it.
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil || !hasName(f, partial) {
		return errors.Join(fmt.Errorf("cannot write %s: another process is writing it", path), f.Close())
	}
	if err = write(f); err == nil {
		err = durable.Move(partial, path)
	}
	if err != nil {
		err = errors.Join(fmt.Errorf("cannot write %s: %w", path, explainFull(err, path)), os.Remove(partial))
	}
	return errors.Join(err, f.Close()) // releases the lock
}

// hasName reports whether name still refers to the open file.
func hasName(f *os.File, name string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	other, err := os.Stat(name)
	return err == nil && os.SameFile(opened, other)
}

// explainFull adds advice to a disk-full error.
func explainFull(err error, path string) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("the disk of %s is full; free some space and run this again: %w", filepath.Dir(path), err)
	}
	return err
}

// Verify runs a host's checks on a release, and more: the signature against the policy, every part against its digest,
// the Authenticode signatures of the UKI and the loader against cert if it is not nil, the root hash in the UKI's
// command line, every block of the root image against that hash, and the integrity of the attachments.
func Verify(
	ctx context.Context, r *depot.Release, policy release.Policy, cert *x509.Certificate,
) (*release.Verified, error) {
	v, err := release.Verify(r.Bundle, policy)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "roost-verify-")
	if err != nil {
		return nil, fmt.Errorf("cannot verify release: %w", err)
	}
	defer os.RemoveAll(dir)
	files := map[images.Kind]*os.File{}
	for _, kind := range images.Kinds() {
		files[kind], err = unpack(ctx, r, kind, dir)
		if err != nil {
			return nil, fmt.Errorf("cannot verify release: %w", err)
		}
		defer files[kind].Close()
	}
	if err := verifyBoot(files, v.Release, cert); err != nil {
		return nil, fmt.Errorf("cannot verify release: %w", err)
	}
	if err := rootfs.Verify(ctx, files[images.KindRoot], files[images.KindVerity], v.Release.RootHash); err != nil {
		return nil, fmt.Errorf("cannot verify release: %w", err)
	}
	if _, err := r.Attachments(ctx); err != nil {
		return nil, fmt.Errorf("cannot verify release: %w", err)
	}
	return v, nil
}

// unpack decompresses one part into a temporary file and verifies its digest.
func unpack(ctx context.Context, r *depot.Release, kind images.Kind, dir string) (*os.File, error) {
	body, _, err := r.Content(ctx, kind)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	f, err := os.Create(filepath.Join(dir, string(kind)))
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(f, body); err != nil {
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
			err = fmt.Errorf(
				"%s is full; free some space, or set TMPDIR to another directory: %w",
				os.TempDir(), err)
		}
		return nil, errors.Join(fmt.Errorf("%s: %w", kind, err), f.Close())
	}
	return f, nil
}

func verifyBoot(files map[images.Kind]*os.File, doc *images.Release, cert *x509.Certificate) error {
	image, err := uki.Open(files[images.KindUKI], doc.UKI.Size)
	if err != nil {
		return err
	}
	line, err := image.CommandLine()
	if err != nil {
		return err
	}
	hash, err := uki.RootHash(line)
	if err != nil {
		return err
	}
	if hash != doc.RootHash || line != doc.CommandLine {
		return fmt.Errorf("the UKI's command line is %q, but the release document has %q", line, doc.CommandLine)
	}
	if cert == nil {
		return nil
	}
	for _, kind := range []images.Kind{images.KindUKI, images.KindLoader} {
		pe, err := io.ReadAll(io.NewSectionReader(files[kind], 0, doc.Part(kind).Size))
		if err != nil {
			return err
		}
		if err := authenticode.Verify(pe, cert); err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return verifyAddons(doc.Addons, cert)
}
