// Package erase makes the data on a host's disks unreadable, for the return or the resale of its machine.
//
// Devices are overwritten with zeros, which does not reach the spare blocks of flash memory. Erasing only the key slots
// of an encrypted one is not enough, because its unused blocks may have data of an earlier installation.
//
// Promise: every step can be repeated after a power cut, and nothing identifies a device as erased before it is.
package erase

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"roost/images/disk"
)

const (
	// RequestFile, in /var/lib/roost, makes the next boot erase the host. The initrd copies it to Request.
	RequestFile = "reset.json"
	// Request is missing once the state partition is being erased.
	Request = "/run/roost/" + RequestFile

	mark  = "roost: this partition is being erased\n" // frozen
	block = 4096
	step  = 256 << 20 // bytes between reports of progress
)

// Progress receives the bytes of a device that are erased, and their total.
type Progress func(done, total int64)

// Begun reports whether the erasure of a state partition has begun, and returns the note of [System].
func Begun(partition string) (note string, begun bool) {
	head := make([]byte, 512)
	if f, err := os.Open(partition); err == nil {
		defer f.Close()
		_, _ = f.ReadAt(head, 0)
	}
	note, begun = strings.CutPrefix(string(head), mark)
	if !begun {
		return "", false
	}
	return strings.TrimRight(note, "\x00"), true
}

// Disk erases a disk of data. Its first block, which identifies it, is the last to go.
func Disk(path string, progress Progress) error {
	return with(path, func(f *os.File, size int64) error {
		if err := content(f, 0, size, progress); err != nil {
			return err
		}
		return zero(f, 0, block)
	})
}

// System erases the state partition of a system disk, and then its boot partitions and its partition table. The root
// images remain, because one of them is running. A short note survives a power cut.
func System(path, note string, progress Progress) error {
	return with(path, func(f *os.File, size int64) error {
		table, err := disk.Read(f, size)
		if err != nil {
			return err
		}
		state, ok := table.Find(disk.State)
		if !ok {
			return errors.New("it has no state partition")
		}
		_, err = f.WriteAt(append([]byte(mark+note), make([]byte, block)...)[:block], state.Offset)
		if err := errors.Join(err, f.Sync()); err != nil {
			return err
		}
		if err := content(f, state.Offset, state.Size, progress); err != nil {
			return err
		}
		a, _ := table.Find(disk.ESPA)
		b, _ := table.Find(disk.ESPB)
		const margin = 1 << 20 // holds a copy of the table, or the start of a FAT
		for _, offset := range []int64{b.Offset, a.Offset, state.Offset, size - margin, 0} {
			if err := zero(f, offset, margin); err != nil {
				return err
			}
		}
		return nil
	})
}

func with(path string, erase func(f *os.File, size int64) error) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("cannot erase disk: %w", err)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		err = erase(f, size)
	}
	if err != nil {
		return fmt.Errorf("cannot erase disk %s: %w", path, err)
	}
	return nil
}

// content erases a range except for its first block.
func content(f *os.File, offset, size int64, progress Progress) error {
	for done := int64(block); done < size; done += step {
		progress(done, size)
		n := min(step, size-done)
		if err := zero(f, offset+done, n); err != nil {
			return err
		}
		span := [2]int64{offset + done, n} // lets flash memory erase its copies; many disks do not support it
		unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKDISCARD, uintptr(unsafe.Pointer(&span)))
	}
	return nil
}

// zero durably overwrites a range. It writes the bytes, because a disk may implement a command to zero them as a
// discard.
func zero(f *os.File, offset, size int64) error {
	zeros := make([]byte, min(size, 4<<20))
	for done := int64(0); done < size; done += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(size-done, int64(len(zeros)))], offset+done); err != nil {
			return err
		}
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), offset, size, unix.FADV_DONTNEED))
}
