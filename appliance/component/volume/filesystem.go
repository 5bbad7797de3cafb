package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/images/subprocess"
)

// defaultFileSystem is used if the storage class specifies none.
const defaultFileSystem = "ext4"

// validFileSystem rejects file systems that volumes do not support.
func validFileSystem(kind string) error {
	if kind != "" && kind != "ext4" && kind != "xfs" {
		return status.Errorf(codes.InvalidArgument, "file system %q is not supported; use ext4 or xfs", kind)
	}
	return nil
}

// This image metadata records the file system type, or that mkfs is in progress.
const (
	metaFileSystem = "roost.filesystem"
	metaFormatting = "making"
	// metaFormatted also records the type, and is never changed. A host that lost the lock while it was cut off can
	// still set metaFileSystem to metaFormatting after another host has formatted and used the volume.
	metaFormatted = "roost.formatted"
)

// ensureFileSystem formats a new volume. It leaves an existing file system alone, even one of another type: the mount
// then fails and reports the reason.
func (c *Cluster) ensureFileSystem(ctx context.Context, i image, device, kind string) error {
	state, err := c.meta(ctx, i, metaFileSystem)
	if err != nil || state != "" && state != metaFormatting {
		return err
	}
	info, err := c.info(ctx, i)
	if err != nil {
		return err
	}
	if done, err := c.meta(ctx, i, metaFormatted); err != nil {
		return err
	} else if done != "" {
		return c.setMeta(ctx, i, info, metaFileSystem, done)
	}
	if state == "" {
		if empty, err := isBlank(device); err != nil || !empty { // not empty: the volume has foreign data
			return err
		}
		if err := c.setMeta(ctx, i, info, metaFileSystem, metaFormatting); err != nil {
			return err
		}
	}
	if kind == "xfs" {
		err = call("mkfs.xfs", "-q", "-f", "-K", device)
	} else {
		err = formatExt4(device, info.Size)
	}
	if err == nil {
		err = c.setMeta(ctx, i, info, metaFormatted, kind)
	}
	if err != nil {
		return err
	}
	return c.setMeta(ctx, i, info, metaFileSystem, kind)
}

// formatExt4 uses blocks of 4 KiB, where mke2fs would choose 1 KiB below 512 MiB and the volume would keep that when it
// grows. Only tiny volumes have no room for the smallest journal of such blocks, which takes 4 MiB.
func formatExt4(device string, size int64) error {
	block := "4096"
	if size < 16*mib {
		block = "1024"
	}
	// A new image reads as zeros, so nothing needs to be discarded or cleared.
	return call("mkfs.ext4", "-q", "-F", "-m", "0", "-b", block,
		"-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", device)
}

// blankSize is how many bytes at the start of a blank device must be zero. This range covers the signatures of known
// file systems, volume groups and encryption.
const blankSize = 4 << 20

// isBlank reports whether a device has no data.
func isBlank(device string) (bool, error) {
	f, err := os.Open(device)
	if err != nil {
		return false, fmt.Errorf("cannot read volume: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, blankSize))
	if err != nil {
		return false, fmt.Errorf("cannot read volume: %w", err)
	}
	return len(bytes.Trim(b, "\x00")) == 0, nil
}

// Bits of the exit status of e2fsck(8).
const (
	fsckUnrepaired = 4
	fsckFailed     = 8
)

// isDamage reports whether fsck or mount has failed because of the content of a file system. The texts are those of a
// bad superblock and of EUCLEAN; a busy device or a wrong option gives the same exit status.
func isDamage(err error) bool {
	var exitErr *exec.ExitError
	return errors.As(err, &exitErr) && exitErr.Exited() && (exitErr.ExitCode()&fsckUnrepaired != 0 ||
		strings.Contains(err.Error(), "superblock could not be read") ||
		strings.Contains(err.Error(), "needs cleaning"))
}

// fsck replays the ext4 journal and makes the repairs that are safe unattended. XFS does so at mount.
func fsck(device, kind string) error {
	if kind == "xfs" {
		return nil
	}
	err := subprocess.Run(exec.Command("e2fsck", "-p", device))
	var exitErr *exec.ExitError
	if err == nil || errors.As(err, &exitErr) && exitErr.Exited() && exitErr.ExitCode() < fsckUnrepaired {
		return nil
	}
	return fmt.Errorf("cannot repair the file system of a volume: %w", err)
}

// growFileSystem grows a mounted file system to the size of its device.
func growFileSystem(device, kind, point string) error {
	if kind == "xfs" {
		return call("xfs_growfs", point)
	}
	return call("resize2fs", device)
}

// deviceSize returns the size of a block device in bytes.
func deviceSize(device string) (int64, error) {
	f, err := os.Open(device)
	if err != nil {
		return 0, fmt.Errorf("cannot read volume size: %w", err)
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, fmt.Errorf("cannot read volume size: %w", err)
	}
	return size, nil
}

// usage returns the usage statistics of a mounted file system.
func usage(point string) (*syscall.Statfs_t, error) {
	s := &syscall.Statfs_t{}
	if err := syscall.Statfs(point, s); err != nil {
		return nil, fmt.Errorf("cannot read volume usage: %w", err)
	}
	return s, nil
}
