package luks

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"roost/images/disk"
)

// RequestFile, in /var/lib/roost, makes the initrd begin a conversion.
const RequestFile = "encrypt-state"

// cryptsetup begins a conversion by moving the first 16 MiB to the end of the partition, and writes its header over
// them. A power cut during that write leaves neither a header nor a file system. So this package makes the same copy
// first, and vouches for it with a mark at the start of the reserved tail, until the header is complete.
const (
	undoMark = "roost: undo the LUKS header\n" // frozen; the SHA-256 of the copy follows
	markSize = 4096
)

// geometry returns the size of the volume and of its logical sectors, in bytes.
func (v Volume) geometry() (size int64, sector int, err error) {
	f, err := os.Open(v.Root + v.Device)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	sector, _ = unix.IoctlGetInt(int(f.Fd()), unix.BLKSSZGET) // a file has none
	size, err = f.Seek(0, io.SeekEnd)
	return size, max(sector, 512), err
}

// tail is an open partition with the offsets of the mark and the copy.
type tail struct {
	*os.File
	mark, copy int64
}

func (v Volume) openTail() (tail, error) {
	size, _, err := v.geometry()
	if err != nil {
		return tail{}, err
	}
	f, err := os.OpenFile(v.Root+v.Device, os.O_RDWR, 0)
	return tail{File: f, mark: size - disk.StateTail, copy: size - HeaderSize}, err
}

func (t tail) write(data []byte, at int64) error {
	if _, err := t.WriteAt(data, at); err != nil {
		return err
	}
	return t.Sync()
}

func markOf(content []byte) []byte {
	sum := sha256.Sum256(content)
	mark := make([]byte, markSize)
	copy(mark, undoMark+string(sum[:]))
	return mark
}

// BeginConversion gives an unmounted file system a header, and leaves its data for [Volume.Convert]. The file system
// must end before the reserved tail. After an error or a power cut, call [Volume.UndoBeginning].
func (v Volume) BeginConversion(ctx context.Context) error {
	t, err := v.openTail()
	if err != nil {
		return err
	}
	defer t.Close()
	first := make([]byte, HeaderSize)
	if _, err := t.ReadAt(first, 0); err != nil {
		return err
	}
	if err := t.write(first, t.copy); err != nil {
		return err
	}
	if err := t.write(markOf(first), t.mark); err != nil {
		return err
	}
	var id [16]byte
	rand.Read(id[:]) // never fails
	key := fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	_, sector, _ := v.geometry() // it has just succeeded
	err = v.withKey(ctx, []string{key}, append(formatOptions(sector), "reencrypt", "--encrypt", "--init-only",
		"--reduce-device-size="+strconv.Itoa(disk.StateTail), "--uuid="+key, "--key-slot="+clearSlot, v.Device)...)
	if err := errors.Join(err, t.Sync()); err != nil {
		return err
	}
	return t.write(make([]byte, markSize), t.mark)
}

// UndoBeginning restores the file system if BeginConversion was interrupted. It must precede any other use of the
// partition.
func (v Volume) UndoBeginning() error {
	t, err := v.openTail()
	if err != nil {
		return err
	}
	defer t.Close()
	mark := make([]byte, markSize)
	if _, err := t.ReadAt(mark, t.mark); err != nil || !bytes.HasPrefix(mark, []byte(undoMark)) {
		return nil // a bad sector outside the file system must not stop a boot
	}
	first := make([]byte, HeaderSize)
	if _, err := t.ReadAt(first, t.copy); err != nil {
		return err
	}
	if bytes.Equal(mark[:512], markOf(first)[:512]) { // only one sector is written atomically
		if err := t.write(first, 0); err != nil {
			return err
		}
	}
	return t.write(make([]byte, markSize), t.mark)
}

// OpenClear opens a volume that still has its clear key. It repairs the step that a power cut has interrupted.
func (v Volume) OpenClear(ctx context.Context) error {
	if err := v.CompleteTeardown(ctx); err != nil {
		return err
	}
	key, err := v.ClearKey()
	if err != nil {
		return err
	}
	return v.withKey(ctx, []string{key}, append(v.openArguments(), "--disable-external-tokens")...)
}

// Convert encrypts the remaining data of the open volume, while it is in use. It stops at a safe point when ctx ends.
func (v Volume) Convert(ctx context.Context) error {
	key, err := v.ClearKey()
	if err != nil {
		return err
	}
	return v.withKey(ctx, []string{key}, "reencrypt", "--resume-only", "--active-name="+Name)
}

// RemoveClearKey wipes the slot of the clear key, even if a power cut has left it half wiped. key opens another slot.
func (v Volume) RemoveClearKey(ctx context.Context, key string) error {
	return v.withKey(ctx, []string{key}, "luksKillSlot", v.Device, clearSlot)
}
