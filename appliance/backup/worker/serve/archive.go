package serve

import (
	"archive/tar"
	"bufio"
	"context"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/backup/repository"
	"roost/appliance/backup/tarstream"
	"roost/appliance/backup/worker"
)

// fileTypes returns the types of st_mode by those of tar.
func fileTypes() map[byte]uint32 {
	return map[byte]uint32{
		tar.TypeDir: repository.TypeDirectory, tar.TypeReg: repository.TypeFile,
		tar.TypeSymlink: repository.TypeSymlink, tar.TypeFifo: 0o010000,
		tar.TypeChar: 0o020000, tar.TypeBlock: 0o060000,
	}
}

// saveArchive saves an item with the files that a host sends.
func (s *server) saveArchive(ctx context.Context, r *worker.Directory) error {
	damaged, err := s.repository.IsDamaged(ctx)
	if err != nil {
		return err
	}
	return withSocket(ctx, r.Socket, func(conn net.Conn) error {
		in := &receivedArchive{stream: tarstream.NewReader(bufio.NewReader(conn))}
		if damaged {
			in.spool, err = os.CreateTemp("", "spool")
			if err != nil {
				return err
			}
			defer in.spool.Close()
			if err := os.Remove(in.spool.Name()); err != nil {
				return err
			}
		}
		return s.save(ctx, r.Item, &repository.Tree{Entries: in.entries, Open: in.open})
	})
}

// receivedArchive is a stream as a tree.
type receivedArchive struct {
	stream *tarstream.Reader
	// The spool has the current file, so that the repair of a damaged chunk can read it again; may be nil.
	spool   *os.File
	spooled bool
}

func (a *receivedArchive) entries(yield func(*repository.Entry, error) bool) {
	for {
		h, err := a.stream.Next()
		if err != nil {
			if err != io.EOF {
				yield(nil, err)
			}
			return
		}
		a.spooled = false
		if !yield(entryOf(h), nil) {
			return
		}
	}
}

func (a *receivedArchive) open(e *repository.Entry) (io.Reader, error) {
	if a.spool == nil {
		return a.stream, nil
	}
	if !a.spooled {
		if _, err := io.Copy(io.NewOffsetWriter(a.spool, 0), a.stream); err != nil {
			return nil, err
		}
		a.spooled = true
	}
	return io.NewSectionReader(a.spool, 0, e.Size), nil
}

// sendArchive sends the files of a backup to a host.
func (s *server) sendArchive(ctx context.Context, r *worker.Directory) error {
	b, err := s.findTree(ctx, r.Backup)
	if err != nil {
		return err
	}
	return withSocket(ctx, r.Socket, func(conn net.Conn) error {
		out := tarstream.NewWriter(conn)
		add := func(e *repository.Entry, content io.Reader) error { return out.Add(headerOf(e), content) }
		if err := s.repository.ReadTree(ctx, b, add); err != nil {
			return err
		}
		return out.End()
	})
}

// Device numbers are encoded as in glibc. Linux has 12 bits for the major one, and 20 for the minor one.

func entryOf(h *tar.Header) *repository.Entry {
	e := &repository.Entry{
		Path: repository.Bytes(strings.TrimPrefix(h.Name, "./")), Target: repository.Bytes(h.Linkname),
		Mode: fileTypes()[h.Typeflag] | uint32(h.Mode&0o7777), UID: uint32(h.Uid), GID: uint32(h.Gid), Size: h.Size,
		ModTime: [2]int64{h.ModTime.Unix(), int64(h.ModTime.Nanosecond())},
		Device:  uint64(h.Devmajor&0xfff<<8 | h.Devminor&0xff | h.Devminor&0xfff00<<12),
	}
	e.Inode, _ = strconv.ParseUint(h.PAXRecords[tarstream.Inode], 10, 64) // most files have none
	for _, key := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		if name, ok := strings.CutPrefix(key, tarstream.AttributePrefix); ok {
			value := repository.Bytes(h.PAXRecords[key])
			e.Attributes = append(e.Attributes, repository.Attribute{Name: repository.Bytes(name), Value: value})
		}
	}
	return e
}

func headerOf(e *repository.Entry) tar.Header {
	h := tar.Header{
		Name: "./" + string(e.Path), Linkname: string(e.Target), Mode: int64(e.Mode & 0o7777), Uid: int(e.UID),
		Gid: int(e.GID), Size: e.Size, ModTime: time.Unix(e.ModTime[0], e.ModTime[1]), PAXRecords: map[string]string{},
		Devmajor: int64(e.Device >> 8 & 0xfff), Devminor: int64(e.Device&0xff | e.Device>>12&0xfff00),
	}
	for flag, mode := range fileTypes() {
		if mode == e.Type() {
			h.Typeflag = flag
		}
	}
	if e.Inode != 0 {
		h.PAXRecords[tarstream.Inode] = strconv.FormatUint(e.Inode, 10)
	}
	for _, a := range e.Attributes {
		h.PAXRecords[tarstream.AttributePrefix+string(a.Name)] = string(a.Value)
	}
	return h
}
