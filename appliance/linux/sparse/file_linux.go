package sparse

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Buffer returns memory that suits direct I/O, and a function that frees it.
func Buffer(size int) ([]byte, func(), error) {
	b, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	return b, func() { _ = unix.Munmap(b) }, err
}

// File sends the first size bytes of a file as the next disk, without its holes. The file may use direct I/O.
func (w *Writer) File(ctx context.Context, name string, f *os.File, size int64) error {
	const block = 1 << 20
	buffer, free, err := Buffer(block)
	if err != nil {
		return err
	}
	defer free()
	err = w.Disk(name, size)
	for offset := int64(0); err == nil && ctx.Err() == nil; offset += block {
		offset, err = f.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || offset >= size {
			return nil
		} else if err != nil {
			return err
		}
		offset -= offset % block
		err = w.Copy(f, buffer[:min(block, size-offset)], offset)
	}
	return errors.Join(err, ctx.Err())
}
