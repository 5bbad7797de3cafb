package labdisk

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/durable"
	"roost/images/rootfs"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Path is the location of the disk inside a running container.
const Path = "/run/roost/slots"

// Disk is a directory with a slot in each of a and b, the EFI system partition in esp, and the firmware's variables in
// efivars.
type Disk struct {
	Dir string

	mu sync.Mutex // one use of the EFI system partition at a time
}

// Open opens the disk of the running container whose file systems are below root.
func Open(root string) *Disk { return &Disk{Dir: filepath.Join("/", root, Path)} }

// Files of a slot.
const (
	rootFile   = "root.erofs"
	verityFile = "verity"
	sealFile   = "roothash" // exists only if the slot is complete
)

// Variables returns the EFI variables that the firmware and loader pass to the booted system.
func (d *Disk) Variables() boot.Variables {
	return boot.Variables{Dir: filepath.Join(d.Dir, "efivars")}
}

func (d *Disk) esp() string { return filepath.Join(d.Dir, "esp") }

func (d *Disk) at(id slot.ID, name string) string { return filepath.Join(d.Dir, string(id), name) }

// OpenRoot opens the root image of a slot for reading.
func (d *Disk) OpenRoot(id slot.ID) (slot.View, error) { return os.Open(d.at(id, rootFile)) }

// Release describes a release that exists as local files.
type Release struct {
	Name     string `json:"name"`
	Version  string `json:"version"`
	RootHash string `json:"rootHash"`
	Root     string `json:"root"`   // path of the root image
	Verity   string `json:"verity"` // path of its hash tree
	UKI      string `json:"uki"`    // path of the kernel image
}

// Create creates a disk with a release hard-linked into slot a. It leaves an existing disk unchanged.
func (d *Disk) Create(r Release) error {
	if _, err := os.Stat(d.Dir); err == nil {
		return nil
	}
	fail := func(err error) error { return fmt.Errorf("cannot create the disk %s: %w", d.Dir, err) }
	fresh := &Disk{Dir: d.Dir + ".new"}
	if err := os.RemoveAll(fresh.Dir); err != nil {
		return fail(err)
	}
	uki := fresh.image(boot.Name{Base: boot.BaseName(r.Name, r.Version)}.String())
	for _, dir := range []string{fresh.at(slot.A, ""), fresh.at(slot.B, ""), filepath.Dir(uki), fresh.Variables().Dir} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fail(err)
		}
	}
	for from, to := range map[string]string{r.Root: fresh.at(slot.A, rootFile), r.Verity: fresh.at(slot.A, verityFile),
		r.UKI: uki} {
		if err := os.Link(from, to); err != nil {
			return fail(err)
		}
	}
	if err := fresh.mark(slot.A, r.RootHash); err != nil {
		return fail(err)
	}
	return os.Rename(fresh.Dir, d.Dir)
}

// mark records that a slot holds the root image with this hash.
func (d *Disk) mark(id slot.ID, hash string) error {
	dir, err := durable.Open(d.at(id, ""), 0o644)
	if err != nil {
		return err
	}
	return dir.Write(sealFile, []byte(hash+"\n"))
}

// Slots returns both slots. Their size is the free space of the underlying file system.
func (d *Disk) Slots() ([]slot.Slot, error) {
	var space unix.Statfs_t
	if err := unix.Statfs(d.Dir, &space); err != nil {
		return nil, fmt.Errorf("cannot measure %s: %w", d.Dir, err)
	}
	free := int64(space.Bavail) * space.Bsize
	var slots []slot.Slot
	for _, id := range []slot.ID{slot.A, slot.B} {
		hash, err := os.ReadFile(d.at(id, sealFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot read slot %s: %w", id, err)
		}
		slots = append(slots, slot.Slot{ID: id, RootHash: strings.TrimSpace(string(hash)), Root: free, Verity: free})
	}
	return slots, nil
}

// Write writes content to a slot, which stays hidden until it is sealed. It creates new files, because the old ones
// may be mounted or shared with other disks.
func (d *Disk) Write(ctx context.Context, id slot.ID, c slot.Content) error {
	err := os.Remove(d.at(id, sealFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = d.fill(ctx, d.at(id, rootFile), images.KindRoot, c.Root, c)
	}
	if err == nil {
		err = d.fill(ctx, d.at(id, verityFile), images.KindVerity, c.Verity, c)
	}
	if err != nil {
		return fmt.Errorf("cannot write slot %s: %w", id, err)
	}
	return nil
}

func (d *Disk) fill(ctx context.Context, path string, kind images.Kind, want images.Part, c slot.Content) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	source, err := c.Open(ctx, kind)
	if err != nil {
		return fmt.Errorf("%s: %w", kind, err)
	}
	defer source.Close()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(f, sum), io.LimitReader(source, want.Size+1))
	if got := images.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil))); err == nil &&
		(n != want.Size || got != want.Digest) {
		err = fmt.Errorf("%s: got %d bytes with digest %s, want %d with %s", kind, n, got, want.Size, want.Digest)
	}
	return errors.Join(err, f.Close())
}

// Replace replaces all releases with r, like an installation. running is the root hash of the running release, and
// open provides the decompressed parts.
func (d *Disk) Replace(
	ctx context.Context, running string, r *images.Release,
	open func(context.Context, images.Kind) (io.ReadCloser, error),
) error {
	slots, err := d.Slots()
	if err != nil {
		return err
	}
	spare := slot.A
	if slots[0].RootHash == running {
		spare = slot.B
	}
	if err := d.Write(ctx, spare, slot.Content{RootHash: r.RootHash, Root: r.Root, Verity: r.Verity,
		Open: open}); err != nil {
		return err
	}
	if err := d.Seal(ctx, spare, r.RootHash); err != nil {
		return err
	}
	kernel := boot.UKI{Base: boot.BaseName(r.Name, string(r.Version)), Digest: r.UKI.Digest, Size: r.UKI.Size}
	return d.Use(ctx, func(esp boot.ESP) error {
		err := esp.Arm(ctx, kernel, 1, func(ctx context.Context) (io.ReadCloser, error) {
			return open(ctx, images.KindUKI)
		})
		if err == nil {
			err = esp.Commit(ctx, kernel)
		}
		if err == nil {
			err = esp.Collect(kernel)
		}
		return err
	})
}

// Check verifies a slot against the root hash.
func (d *Disk) Check(ctx context.Context, id slot.ID, hash string) error {
	data, err := os.Open(d.at(id, rootFile))
	if err == nil {
		defer data.Close()
		var verity *os.File
		verity, err = os.Open(d.at(id, verityFile))
		if err == nil {
			defer verity.Close()
			err = rootfs.Verify(ctx, data, verity, hash)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot verify slot %s: %w", id, err)
	}
	return nil
}

// Seal checks a slot and lets the loader find it.
func (d *Disk) Seal(ctx context.Context, id slot.ID, hash string) error {
	if err := d.Check(ctx, id, hash); err != nil {
		return err
	}
	if err := d.mark(id, hash); err != nil {
		return fmt.Errorf("cannot seal slot %s: %w", id, err)
	}
	return nil
}

// Use calls f with the EFI system partition.
func (d *Disk) Use(_ context.Context, f func(boot.ESP) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	volume, err := boot.OpenVolume(d.esp())
	if err != nil {
		return err
	}
	return f(boot.ESP{Volume: volume})
}

// Close does nothing: no file is held open.
func (d *Disk) Close() error { return nil }
