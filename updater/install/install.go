package install

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/images/uki"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Errors that callers may handle.
var (
	ErrNotBlank = errors.New("the disk is not blank")
	ErrTooSmall = errors.New("the disk is too small")
)

// Request describes the release to install. The caller has verified its signature.
type Request struct {
	Manifest images.Digest
	Release  images.Release
	Open     func(context.Context, images.Kind) (io.ReadCloser, error) // parts as used, decompressed
	// files for the state partition, except slots.json
	Files []File
	Wipe  bool // install even if the disk is not blank
	// Seed identifies the approval. A repeated request with the same seed resumes the earlier one. If it is empty, a
	// random seed is used.
	Seed []byte
	// Addons names the kernel add-ons that the first boot tries. Those that the release does not have are ignored.
	Addons []string
}

// Installer installs on one disk.
type Installer struct {
	Path      string      // disk device path, for the formatter
	Device    slot.Device // the same disk, open
	Sector    int         // logical sector size of the disk; 0 means 512
	Formatter Formatter
	Variables *boot.Variables // nil if unavailable; the firmware's fallback path is used then
	Log       *slog.Logger
	// Progress, if set, receives the progress of each stage. A total of 0 means unknown.
	Progress func(stage Stage, done, total int64)
	// Warn, if set, receives warnings for the operator about a successful installation.
	Warn func(message string)
}

// Stage is a step of an installation, for progress reports. Its values are part of the API.
type Stage string

// The stages, in order.
const (
	StagePartition Stage = "partition"
	StageState     Stage = "state"
	StageSlot      Stage = "slot"
	StageVerify    Stage = "verify"
	StageBoot      Stage = "boot"
)

// Install installs the release and makes the disk bootable. It is idempotent.
func (i *Installer) Install(ctx context.Context, r Request) error {
	if err := i.install(ctx, r); err != nil {
		return fmt.Errorf("cannot install %s %s on %s: %w", r.Release.Name, r.Release.Version, i.Path, err)
	}
	return nil
}

func (i *Installer) install(ctx context.Context, r Request) error {
	if len(r.Seed) == 0 {
		r.Seed = make([]byte, 32)
		_, _ = rand.Read(r.Seed) // never fails (crypto/rand)
	}
	table, err := i.layout(r)
	if err != nil {
		return err
	}
	if err := reachable("/sys", i.Path, r.Release.Drivers); err != nil {
		return err
	}
	if err := i.prepare(ctx, r, table); err != nil {
		return err
	}
	if err := i.makeState(ctx, r, table); err != nil {
		return err
	}
	if err := i.fillSlot(ctx, r); err != nil {
		return err
	}
	return i.makeBootable(ctx, r, table)
}

// layout returns the partition table that the release needs.
func (i *Installer) layout(r Request) (*disk.Table, error) {
	size := i.Device.Size()
	needs := r.Release.Needs
	layout := disk.Layout{ESP: needs.ESP, Slot: needs.Slot, Verity: needs.Verity, Architecture: r.Release.Architecture}
	if want := max(needs.Disk, layout.MinSize()); size < want {
		return nil, fmt.Errorf("it has %d MiB, %d are needed: %w", size>>20, want>>20, ErrTooSmall)
	}
	if r.Release.Root.Size > layout.Slot && layout.Slot > 0 ||
		r.Release.Verity.Size > layout.Verity && layout.Verity > 0 {
		return nil, fmt.Errorf("the release does not fit its declared slot size: %w", slot.ErrDoesNotFit)
	}
	return layout.Table(size, i.sector(), r.Seed)
}

func (i *Installer) sector() int {
	if i.Sector == 0 {
		return 512
	}
	return i.Sector
}

func (i *Installer) report(stage Stage, done, total int64) {
	if i.Progress != nil {
		i.Progress(stage, done, total)
	}
}

// makeState formats the state partition with the identity and the record for slot A.
func (i *Installer) makeState(ctx context.Context, r Request, table *disk.Table) error {
	i.report(StageState, 0, 0)
	state, _ := table.Find(disk.State)
	record, err := json.MarshalIndent([]slot.Installed{installed(r)}, "", "  ")
	if err != nil {
		return err
	}
	files := append([]File{{Path: "lib/roost/slots.json", Mode: 0o600, Data: append(record, '\n')}}, r.Files...)
	// An earlier installation may have left a LUKS header, or the mark of an interrupted conversion.
	err = errors.Join(i.zero(state.Offset, margin), i.zero(state.Offset+state.Size-disk.StateTail, margin))
	if err := errors.Join(err, i.Device.Sync()); err != nil {
		return err
	}
	if err := i.Formatter.Format(ctx, i.Path, state.Offset, state.Size-disk.StateTail, files); err != nil {
		return err
	}
	return i.Device.Sync()
}

func installed(r Request) slot.Installed {
	return slot.Installed{Manifest: r.Manifest, Name: r.Release.Name, Version: r.Release.Version,
		RootHash: r.Release.RootHash, Signers: r.Release.Signers,
		UKI: r.Release.UKI, File: boot.BaseName(r.Release.Name, string(r.Release.Version))}
}

func (i *Installer) fillSlot(ctx context.Context, r Request) error {
	slots := slot.Disk{Device: i.Device, Progress: func(done, total int64) { i.report(StageSlot, done, total) }}
	content := slot.Content{RootHash: r.Release.RootHash, Root: r.Release.Root, Verity: r.Release.Verity, Open: r.Open}
	if err := slots.Write(ctx, slot.A, content); err != nil {
		return err
	}
	i.report(StageVerify, 0, 0)
	return slots.Seal(ctx, slot.A, r.Release.RootHash)
}

// makeBootable writes the EFI system partition, reads it back, and puts the disk first in the firmware's order.
func (i *Installer) makeBootable(ctx context.Context, r Request, table *disk.Table) error {
	i.report(StageBoot, 0, 0)
	loader, err := i.part(ctx, r, images.KindLoader)
	if err != nil {
		return err
	}
	uki, err := i.part(ctx, r, images.KindUKI)
	if err != nil {
		return err
	}
	a, _ := table.Find(disk.ESPA)
	name := boot.Name{Base: installed(r).File}.String()
	volume := esp.Volume{Label: "ESP-A", Serial: binary.LittleEndian.Uint32(a.UUID[:]), Time: r.Release.Created,
		Sector: i.sector()}
	if volume.Time.Before(time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)) {
		volume.Time = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	architecture := r.Release.Architecture
	files := esp.Files(architecture, loader, name, bytes.NewReader(uki))
	files = append(files, addonTrial(r, uki)...)
	if err := esp.Format(i.Device, a.Offset, a.Size, volume, files); err != nil {
		return err
	}
	if err := i.readBack(a, r, name, loader); err != nil {
		return errors.Join(err, i.zero(a.Offset, margin), i.Device.Sync()) // it must not count as installed
	}
	i.makeFirst(architecture, a)
	return nil
}

// addonTrial returns the files for a trial of the selected add-ons. They are not read back, because damage only fails
// that trial.
func addonTrial(r Request, uki []byte) (files []esp.File) {
	addons := boot.FilesOf(r.Release.Addons.Select(r.Addons))
	if len(addons) == 0 {
		return nil
	}
	content := boot.UKI{Base: installed(r).File}.AddonTrialFiles(uki, addons)
	for _, path := range slices.Sorted(maps.Keys(content)) {
		files = append(files, esp.File{Path: esp.UKIDirectory + "/" + path, Content: bytes.NewReader(content[path])})
	}
	return files
}

// makeFirst puts the disk first in the firmware's boot order. A failure is only a warning: the disk is already
// complete and verified, with a loader at the firmware's default path, so a full, locked or broken variable store must
// not keep the machine out of service.
func (i *Installer) makeFirst(architecture string, a disk.Partition) {
	if i.Variables == nil {
		return
	}
	err := i.Variables.SetFirst(bootOptions(architecture, a, i.sector()))
	if err == nil {
		return
	}
	i.Log.Warn("cannot set firmware boot options", "error", err)
	if i.Warn != nil {
		i.Warn(fmt.Sprintf("cannot set firmware boot options (%v): if the machine does not start from %s, put the disk first in the firmware's setup", err, i.Path))
	}
}

// part reads a small part into memory and checks it.
func (i *Installer) part(ctx context.Context, r Request, kind images.Kind) ([]byte, error) {
	source, err := r.Open(ctx, kind)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kind, err)
	}
	defer source.Close()
	want := r.Release.Part(kind)
	data, err := io.ReadAll(io.LimitReader(source, want.Size+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kind, err)
	}
	if images.DigestOf(data) != want.Digest {
		return nil, fmt.Errorf("%s: %d bytes do not match the digest in the release", kind, len(data))
	}
	return data, nil
}

// readBack verifies the loader and UKI on the disk against the release, bypassing the page cache.
func (i *Installer) readBack(a disk.Partition, r Request, name string, loader []byte) error {
	file, err := os.Open(i.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		// all pages are clean since Format's sync
		return fmt.Errorf("cannot drop caches of %s: %w", i.Path, err)
	}
	volume, err := esp.Read(file, a.Offset, a.Size)
	if err != nil {
		return err
	}
	d := r.Release
	files := map[string]images.Part{esp.UKIDirectory + "/" + name: d.UKI}
	for _, entry := range []string{esp.FallbackLoader(d.Architecture), esp.Loader(d.Architecture)} {
		for path, content := range esp.LoaderCopy(d.Architecture, entry, loader, uki.ShimOf(loader)) {
			files[path] = images.Part{Digest: images.DigestOf(content), Size: int64(len(content))}
		}
	}
	for path, want := range files {
		f, err := volume.Open(path)
		if err != nil {
			return fmt.Errorf("cannot read back %s: %w", path, err)
		}
		err = matches(f, want)
		if err = errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("cannot read back %s: %w", path, err)
		}
	}
	return nil
}

func matches(f fs.File, want images.Part) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h := sha256.New()
	// The FAT reader may also return the rest of the last sector.
	if _, err := io.Copy(h, io.LimitReader(f, want.Size)); err != nil {
		return err
	}
	if got := images.Digest("sha256:" + hex.EncodeToString(h.Sum(nil))); got != want.Digest ||
		info.Size() != want.Size {
		return fmt.Errorf("%d bytes with digest %s, want %d with %s", info.Size(), got, want.Size, want.Digest)
	}
	return nil
}
