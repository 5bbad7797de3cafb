package delta

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"roost/images"
	"roost/images/filesystem"
)

// uki applies a patch to the expanded base, and compresses the frames of the result.
func (d *Delta) uki(ctx context.Context, base io.ReaderAt) (io.ReadCloser, error) {
	expanded, err := d.Config.BaseFrames.ExpandToFile(d.Scratch, io.NewSectionReader(base, 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	patch, err := d.Patch(ctx, images.KindUKI)
	if err != nil {
		return nil, errors.Join(err, expanded.Close())
	}
	size := d.Target.UKI.Size
	r, w := io.Pipe()
	go func() { // it ends when the pipe is closed
		stop := context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
		defer stop()
		defer expanded.Close()
		defer patch.Close()
		content := Decode(d.Config.Schema, patch, expanded, size+d.Config.Frames.Growth())
		w.CloseWithError(d.Config.Frames.compressArchives(w, content))
	}()
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(r, size), r}, nil
}

// ExpandToFile writes the output of [Frames.Expand] to a file in dir that has no name.
func (frames Frames) ExpandToFile(dir string, r io.Reader) (*os.File, error) {
	f, err := filesystem.CreateUnnamed(dir)
	if err != nil {
		return nil, err
	}
	if err := frames.Expand(f, r); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot expand the initrd: %w", err), f.Close())
	}
	return f, nil
}
