package backupfile

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/nbd"
)

// Guest is the file systems on the disks of a backup.
type Guest struct {
	// Unreadable has the volumes that are encrypted or have no known file system, unless the user has chosen one.
	Unreadable []string

	backup   *api.DataBackup
	device   string // file system to read; empty: the guest's
	read     ChunkReader
	received int64
}

// NewGuest returns the files of a backup with disks. device may name one of its file systems.
func NewGuest(b *api.DataBackup, device string, read ChunkReader) *Guest {
	return &Guest{backup: b, device: device, read: read}
}

// Received returns the bytes of the disks that were fetched.
func (g *Guest) Received() int64 { return g.received }

// with serves the disks to a new guestfish, mounts what a path needs, and calls use with that path without links.
func (g *Guest) with(ctx context.Context, name string, use func(fish *guestfish, name string) error) error {
	program, err := findGuestfish()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "roost-disks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var servers sync.WaitGroup
	defer servers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var disks []*disk
	var sockets []string
	for i, saved := range g.backup.Disks {
		d := &disk{DataBackupDisk: saved, chunkSize: g.backup.ChunkSize}
		d.fetch = func(index int64) ([]byte, error) { return g.read(ctx, d.Name, index) }
		listener, err := net.Listen("unix", filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		servers.Go(func() { nbd.Serve(ctx, listener, io.NewSectionReader(d, 0, d.Size)) })
		disks = append(disks, d)
		sockets = append(sockets, listener.Addr().String())
	}
	fish, err := startGuestfish(ctx, program, sockets)
	if err != nil {
		return err
	}
	name, err = g.open(fish, path.Join("/", name))
	if err == nil {
		err = use(fish, name)
	}
	err = cmp.Or(err, fish.wait())
	for _, d := range disks {
		received, failure := d.result()
		g.received += received
		err = cmp.Or(failure, err) // a guest may hide a failed read, such as by ignoring a file system
	}
	return cmp.Or(ctx.Err(), err)
}

// open mounts the file systems on and below a path, and returns that without links.
func (g *Guest) open(fish *guestfish, name string) (string, error) {
	if _, err := fish.call("run"); err != nil {
		return "", fmt.Errorf("cannot start libguestfs: %w; libguestfs-test-tool shows the cause", err)
	}
	mounts, err := g.mountPoints(fish)
	if err != nil {
		return "", err
	}
	isBelow := func(dir, name string) bool { return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/") }
	for _, at := range slices.Sorted(maps.Keys(mounts)) { // a parent sorts first
		if !isBelow(at, name) && !isBelow(name, at) {
			fish.send("-mount-ro", mounts[at], at) // only a link can lead there, so it may fail
		} else if _, err := fish.call("mount-ro", mounts[at], at); err != nil {
			return "", fmt.Errorf("cannot mount %s at %s: %w; if it is damaged, use an earlier backup, and if it is "+
				"encrypted, restore the disk", mounts[at], at, err)
		}
	}
	if exists, err := fish.call("exists", name); err != nil || !slices.Equal(exists, []string{"true"}) {
		return "", cmp.Or(err, error(api.NotFound.Errorf("cannot find %q in the backup; roost backup files lists a "+
			"directory", name)))
	}
	resolved, err := fish.call("realpath", name)
	return strings.Join(resolved, "\n"), err
}

// mountPoints returns the devices of the guest by their paths. Without an operating system, that is the only file
// system.
func (g *Guest) mountPoints(fish *guestfish) (map[string]string, error) {
	types, err := fish.table("list-filesystems")
	if err != nil {
		return nil, err
	}
	if g.device == "" {
		g.Unreadable, err = findUnreadable(fish, types)
		if err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(types, func(_, kind string) bool {
		return kind == "unknown" || kind == "swap" || isEncrypted(kind)
	})
	devices := slices.Sorted(maps.Keys(types))
	switch {
	case len(devices) == 0:
		return nil, errors.New("cannot find a file system in the backup; if its disks are encrypted, restore them with " +
			"roost backup restore, and if they are damaged, use an earlier backup")
	case types[g.device] != "" || g.device == "" && len(devices) == 1 && len(g.Unreadable) == 0:
		return map[string]string{"/": cmp.Or(g.device, devices[0])}, nil
	case g.device == "":
		roots, err := fish.call("inspect-os")
		if err != nil {
			return nil, err
		}
		if len(roots) == 1 {
			return fish.table("inspect-get-mountpoints", roots[0])
		}
	}
	for i, device := range devices {
		devices[i] += " (" + types[device] + ")"
	}
	return nil, fmt.Errorf("cannot determine which file system to read; choose one with --filesystem: %s",
		strings.Join(slices.Concat(devices, g.Unreadable), ", "))
}

func isEncrypted(kind string) bool { return kind == "crypto_LUKS" || kind == "BitLocker" }

// findUnreadable describes the volumes that may hide a part of the guest, given the result of list-filesystems. That
// omits the encrypted ones.
func findUnreadable(fish *guestfish, types map[string]string) (found []string, err error) {
	const reserved = 128 << 20 // bytes of the largest partition that a firmware or Windows leaves empty
	var volumes []string
	for _, command := range []string{"list-devices", "list-partitions", "lvs"} {
		listed, err := fish.call(command)
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, listed...)
	}
	for _, volume := range volumes {
		kind, kindErr := fish.call("-vfs-type", volume) // it fails for an extended partition
		size, sizeErr := fish.call("blockdev-getsize64", volume)
		bytes, _ := strconv.ParseInt(strings.Join(size, ""), 10, 64)
		switch {
		case kindErr != nil || sizeErr != nil:
			return nil, cmp.Or(kindErr, sizeErr)
		case isEncrypted(strings.Join(kind, "")):
			found = append(found, volume+" (encrypted, so it cannot be read)")
		case types[volume] == "unknown" && bytes > reserved:
			found = append(found, volume+" (empty or damaged, so it cannot be read)")
		}
	}
	return found, nil
}

// stat returns the attributes of a file, and its mode as in st_mode.
func stat(fish *guestfish, name string) (h tar.Header, err error) {
	fields, err := fish.table("lstatns", name)
	number := func(field string) int64 {
		n, _ := strconv.ParseInt(fields[field], 10, 64) // libguestfs prints them
		return n
	}
	return tar.Header{
		Name: path.Base(name), Mode: number("st_mode"), Size: number("st_size"), Uid: int(number("st_uid")),
		Gid: int(number("st_gid")), ModTime: time.Unix(number("st_mtime_sec"), number("st_mtime_nsec")),
	}, err
}

func describe(h tar.Header) api.BackupFile {
	return api.NewBackupFile(h.Name, uint32(h.Mode), h.Size, h.ModTime.Unix())
}

// List implements [Source].
func (g *Guest) List(ctx context.Context, name string) (list []api.BackupFile, err error) {
	err = g.with(ctx, name, func(fish *guestfish, name string) error {
		h, err := stat(fish, name)
		if err != nil || describe(h).Type != api.FileDirectory {
			list = append(list, describe(h))
			return err
		}
		names, err := fish.names(name)
		for i := 0; i < len(names) && err == nil; i++ {
			h, err = stat(fish, path.Join(name, names[i]))
			list = append(list, describe(h))
		}
		return err
	})
	return list, err
}

// names returns the sorted entries of a directory. They may contain line breaks.
func (g *guestfish) names(dir string) ([]string, error) {
	g.send("ls0", dir, "-")
	lines, err := g.call("echo")
	names := strings.FieldsFunc(strings.Join(lines, "\n"), func(r rune) bool { return r == 0 })
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return name == "." || name == ".." }), err
}

// Fetch implements [Source].
func (g *Guest) Fetch(ctx context.Context, name string, to *Destination) error {
	return g.with(ctx, name, func(fish *guestfish, name string) error {
		h, err := stat(fish, name)
		switch kind := describe(h).Type; {
		case err != nil:
			return err
		case kind == api.FileDirectory:
			return fish.transfer("tar-out", name, to.Extract)
		case kind != api.FileRegular:
			return fmt.Errorf("cannot fetch %q: it is no regular file or directory", name)
		}
		h.Name = top
		h.Typeflag = tar.TypeReg
		return fish.transfer("download", name, func(content io.Reader) error { return to.add(&h, content) })
	})
}
