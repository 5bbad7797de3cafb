package backupfile

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"roost/appliance/api"
)

// cacheSize is the number of bytes of chunks that are kept for each disk.
const cacheSize = 64 << 20

// ChunkReader returns a chunk of a disk in a backup, or nothing if it is all zeros.
type ChunkReader func(ctx context.Context, disk string, index int64) ([]byte, error)

// disk is a disk of a backup. It fetches each chunk when that is first read.
type disk struct {
	api.DataBackupDisk
	chunkSize int64
	fetch     func(index int64) ([]byte, error)

	mu       sync.Mutex
	chunks   map[int64][]byte
	received int64 // bytes
	failure  error // the first; libguestfs reports only an I/O error
}

// ReadAt reads a range within the disk.
func (d *disk) ReadAt(p []byte, offset int64) (n int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		chunk, err := d.chunk(at / d.chunkSize)
		if err != nil {
			d.failure = cmp.Or(d.failure, err)
			return n, err
		}
		part := p[n : n+int(min(int64(len(p)-n), d.chunkSize-at%d.chunkSize))]
		if len(chunk) == 0 {
			clear(part)
		} else {
			copy(part, chunk[at%d.chunkSize:])
		}
		n += len(part)
	}
	return n, nil
}

func (d *disk) chunk(index int64) ([]byte, error) {
	if chunk, cached := d.chunks[index]; cached {
		return chunk, nil
	}
	chunk, err := d.fetch(index)
	if err != nil {
		return nil, err
	}
	if want := min(d.chunkSize, d.Size-index*d.chunkSize); len(chunk) > 0 && int64(len(chunk)) != want {
		return nil, fmt.Errorf("chunk %d of the disk %s has %d bytes instead of %d", index, d.Name, len(chunk), want)
	}
	if d.chunks == nil || int64(len(d.chunks))*d.chunkSize >= cacheSize {
		d.chunks = map[int64][]byte{}
	}
	d.chunks[index] = chunk
	d.received += int64(len(chunk))
	return chunk, nil
}

// result returns the bytes that were fetched, and the first error.
func (d *disk) result() (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.received, d.failure
}
