package serve

import (
	"archive/tar"
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/repository"
	"roost/appliance/backup/worker"
)

// findPath returns the entry of a file or a directory, with the browser of its tree.
func (s *server) findPath(ctx context.Context, in *worker.Path) (*repository.Browser, *repository.Entry, error) {
	b, err := s.findTree(ctx, in.Backup)
	if err != nil {
		return nil, nil, err
	}
	browser, err := s.repository.Browse(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	e, err := browser.Find(ctx, repository.Bytes(strings.TrimPrefix(in.Path, "/")))
	return browser, e, err
}

// nameOf returns the last part of an entry's path. That of an object may be empty.
func nameOf(e *repository.Entry) string {
	_, name := path.Split(strings.TrimSuffix(string(e.Path), "/"))
	return name
}

func (s *server) browse(ctx context.Context, in *worker.Path, out *api.BackupFiles) error {
	browser, top, err := s.findPath(ctx, in)
	if err != nil {
		return err
	}
	entries := []*repository.Entry{top}
	if top.Type() == repository.TypeDirectory {
		var from, next repository.Bytes
		if err := from.UnmarshalText([]byte(in.After)); err != nil {
			return errors.New("the cursor is malformed; start again")
		}
		entries, next, err = browser.Children(ctx, top.Path, from, in.Limit)
		cursor, _ := next.MarshalText() // it never fails
		out.Next = strings.ReplaceAll(string(cursor), "\x00", "%00")
	}
	out.Items = []api.BackupFile{}
	for _, e := range entries {
		out.Items = append(out.Items, api.NewBackupFile(nameOf(e), e.Mode, e.Size, e.ModTime[0]))
	}
	return err
}

// fetch writes the content of a file, or a tar archive in which one file or directory is at the top.
func (s *server) fetch(ctx context.Context, in *worker.Path) error {
	browser, top, err := s.findPath(ctx, in)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(io.NewOffsetWriter(s.out, 0), 1<<20)
	if in.Raw {
		err = browser.Read(ctx, top, func(e *repository.Entry, content io.Reader) error {
			if e.Type() != repository.TypeFile && e.Type() != repository.TypeObject {
				return errors.New("it is no regular file; fetch it as an archive")
			}
			_, err := io.Copy(out, content)
			return err
		})
	} else {
		err = writeArchive(ctx, out, browser, top)
	}
	if err != nil {
		return err
	}
	return out.Flush()
}

func writeArchive(ctx context.Context, to io.Writer, browser *repository.Browser, top *repository.Entry) error {
	archive := tar.NewWriter(to)
	root := repository.PortableName(cmp.Or(nameOf(top), "files"))
	err := browser.Read(ctx, top, func(e *repository.Entry, content io.Reader) error {
		h := archiveHeader(root, strings.TrimPrefix(string(e.Path), string(top.Path)), *e)
		if h.Typeflag == 0 { // tar has no sockets
			return nil
		}
		if err := archive.WriteHeader(&h); err != nil || h.Size == 0 {
			return err
		}
		_, err := io.Copy(archive, content)
		return err
	})
	if err != nil {
		return err
	}
	return archive.Close()
}

// archiveHeader returns the header of an entry at a path below the root of an archive. The key of an object can be
// anything, so each of its parts gets a name that a file can have.
func archiveHeader(root, below string, e repository.Entry) tar.Header {
	if e.Type() == repository.TypeObject {
		e.Mode = repository.TypeFile | 0o600
		if trimmed, isFolder := strings.CutSuffix(below, "/"); isFolder && e.Size == 0 {
			e.Mode = repository.TypeDirectory | 0o700
			below = trimmed
		}
		parts := strings.Split(below, "/")
		for i := 0; i < len(parts) && below != ""; i++ {
			parts[i] = repository.PortableName(parts[i])
		}
		below = strings.Join(parts, "/")
	}
	h := headerOf(&e)
	h.Name = strings.TrimSuffix(root+"/"+below, "/")
	h.PAXRecords = nil
	h.Format = tar.FormatGNU // it takes names in any encoding
	if h.Typeflag != tar.TypeReg {
		h.Size = 0
	}
	return h
}

func (s *server) readChunk(ctx context.Context, in *worker.Chunk) ([]byte, error) {
	b, err := s.find(ctx, in.Backup)
	if err != nil {
		return nil, err
	}
	return s.repository.ReadChunk(ctx, b, in.Disk, in.Index)
}
