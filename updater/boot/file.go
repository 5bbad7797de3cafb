package boot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"roost/images"
)

const (
	// toRoot leads from the directory of a Volume to the root of its file system.
	toRoot = "../../"
	// maxFile exceeds the size of a loader with its shim.
	maxFile = 16 << 20
)

// ReadFile reads a small file by its path from the root of the partition.
func (e ESP) ReadFile(path string) ([]byte, error) {
	f, err := e.Volume.Open(toRoot + path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxFile))
}

// HasFile reports whether a file has exactly this content.
func (e ESP) HasFile(path string, content []byte) bool {
	have, err := e.ReadFile(path)
	return err == nil && bytes.Equal(have, content)
}

// WriteFile replaces a file, unless it has this content. After a power cut it is old, new, empty or missing.
func (e ESP) WriteFile(ctx context.Context, path string, content []byte) error {
	if e.HasFile(path, content) {
		return nil
	}
	part := toRoot + path + temporary
	want := UKI{Digest: images.DigestOf(content), Size: int64(len(content))}
	open := func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
	err := errors.Join(e.fill(ctx, part, want, open), e.Volume.Sync())
	if err == nil {
		err = e.Verify(part, want)
	}
	if err == nil {
		err = e.RemoveFile(path)
	}
	if err == nil {
		err = errors.Join(e.Volume.Rename(part, toRoot+path), e.Volume.Sync())
	}
	if err != nil {
		return fmt.Errorf("cannot replace %s: %w", path, err)
	}
	return nil
}

// RemoveFile durably removes a file, if it exists.
func (e ESP) RemoveFile(path string) error {
	if _, err := e.Volume.Size(toRoot + path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(e.remove(toRoot+path), e.Volume.Sync())
}
