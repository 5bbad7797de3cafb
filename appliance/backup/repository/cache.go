package repository

import (
	"context"

	"github.com/kopia/kopia/repo/blob"

	"roost/images/durable"
)

// indexCache has blobs of the index. Without it, a backup every five minutes would download the entire index each time.
// The name of a blob has the hash of its content, which stays encrypted. It is only for speed, so its failures are
// ignored.
type indexCache struct {
	dir   *durable.Dir
	sizes map[blob.ID]int64 // sizes of the target's blobs when the repository was opened
}

// openIndexCache removes the files that the target's index no longer has. It returns nil without a directory.
func openIndexCache(path string, blobs []blob.Metadata) *indexCache {
	if path == "" {
		return nil
	}
	dir, err := durable.Open(path, 0o600)
	if err != nil {
		return nil
	}
	c := &indexCache{dir, map[blob.ID]int64{}}
	for _, m := range blobs {
		if indexName.MatchString(string(m.BlobID)) {
			c.sizes[m.BlobID] = m.Length
		}
	}
	names, _ := dir.List()
	for _, name := range names {
		if c.sizes[blob.ID(name)] == 0 {
			_ = dir.Remove(name)
		}
	}
	return c
}

// covers reports whether a read is that of an entire blob of the index. c may be nil.
func (c *indexCache) covers(at place) bool { return c != nil && at.length < 0 && c.sizes[at.pack] > 0 }

// get returns a blob, which it reads from a target unless it has it.
func (c *indexCache) get(ctx context.Context, from *target, id blob.ID) ([]byte, error) {
	if data, err := c.dir.Read(string(id)); err == nil && int64(len(data)) == c.sizes[id] {
		return data, nil
	}
	var out packBuffer
	if err := from.GetBlob(ctx, id, 0, -1, &out); err != nil {
		return nil, err
	}
	_ = c.dir.Write(string(id), out.Bytes())
	return out.Bytes(), nil
}
