package pack

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"io"
	"strings"

	"roost/builder/tree"
	"roost/images/frame"
	"roost/images/rootfs"
)

// makeRoot computes the digest, hash tree and transport copy of the root image in one pass. The uncompressed image is
// not stored.
func makeRoot(ctx context.Context, s stages, in Input) (rootImage, error) {
	seed := keyOf("root image 1", in.Name, string(in.Tree.Digest()), fmt.Sprint(in.Created.Unix()))
	key := keyOf("root image and transport copy 5", frame.Fingerprint, seed)
	last := keyOf("last root image 3", frame.Fingerprint, in.Name, in.Architecture)
	// The salt is the same for all releases, so that digests can be reused. The UUID makes each root hash unique.
	salt := derive(in.Name, "salt")
	files, note, err := s.run(ctx, "root image", key, func(put put) (string, error) {
		known := s.openFrameCache(last)
		defer known.Close()
		var frames *frameWriter
		if err := put("zst", func(packed io.Writer) (err error) {
			frames, err = newFrameWriter(packed, salt, known)
			if err != nil {
				return err
			}
			_, err = rootfs.Write(io.MultiWriter(frames, contextWriter{ctx}), entriesOf(in),
				rootfs.Options{Label: rootLabel(in.Name), UUID: uuid(seed, "erofs"), Time: in.Created})
			return cmp.Or(err, frames.Close())
		}); err != nil {
			return "", err
		}
		err := put(framesOutput, func(w io.Writer) error { return gob.NewEncoder(w).Encode(frames.made) })
		if err != nil {
			return "", err
		}
		t, err := rootfs.NewTree(salt, uuid(seed, "verity"), frames.leaves())
		if err == nil {
			err = s.saveFrameCache(last, key)
		}
		if err != nil {
			return "", err
		}
		data := frames.plain.part()
		return fmt.Sprintf("%s %s %d", t.RootHash(), data.Digest, data.Size),
			put("verity", func(w io.Writer) error { _, err := t.WriteTo(w); return err })
	})
	if err != nil {
		return rootImage{}, err
	}
	root := rootImage{packed: files["zst"], verity: files["verity"]}
	if _, err := fmt.Sscan(note, &root.hash, &root.data.Digest, &root.data.Size); err != nil {
		return rootImage{}, fmt.Errorf("cannot read the record of the root image: %w; remove %s/%s.json from the cache",
			err, Section, key)
	}
	return root, nil
}

// entriesOf converts the tree to the input of the image writer.
func entriesOf(in Input) []rootfs.Entry {
	types := map[tree.Type]uint32{
		tree.File: rootfs.TypeRegular, tree.Directory: rootfs.TypeDirectory, tree.Symlink: rootfs.TypeSymlink,
		tree.CharDevice: rootfs.TypeChar, tree.BlockDevice: rootfs.TypeBlock, tree.FIFO: rootfs.TypeFIFO,
	}
	entries := make([]rootfs.Entry, 0, in.Tree.Len())
	for _, e := range in.Tree.Entries() {
		out := rootfs.Entry{
			Path: strings.TrimPrefix(e.Path, "/"), Mode: types[e.Type] | e.Mode, UID: e.UID,
			GID: e.GID, Time: in.Created,
			Target: e.Target, Major: e.Major, Minor: e.Minor, Size: e.Size, Content: string(e.Blob),
		}
		if out.Path == "" {
			out.Path = "."
		}
		if e.Type == tree.File {
			out.Open = func() (io.ReadCloser, error) { return in.Store.Open(e.Blob) }
		}
		for _, x := range e.Xattrs {
			if out.Xattrs == nil {
				out.Xattrs = map[string]string{}
			}
			out.Xattrs[x.Name] = string(x.Value)
		}
		entries = append(entries, out)
	}
	return entries
}

// rootLabel returns the file system label: the release name, truncated to fit.
func rootLabel(name string) string { return name[:min(len(name), rootfs.MaxLabel)] }

// derive returns 32 bytes that depend on the seed and purpose only.
func derive(seed, purpose string) []byte {
	sum := sha256.Sum256([]byte("roost " + purpose + " " + seed))
	return sum[:]
}

// uuid returns a version 8 UUID (RFC 9562) that depends on the seed and purpose only.
func uuid(seed, purpose string) [16]byte {
	b := [16]byte(derive(seed, purpose))
	b[6] = b[6]&0x0f | 0x80
	b[8] = b[8]&0x3f | 0x80
	return b
}

// contextWriter fails once its context is canceled, which aborts a long write.
type contextWriter struct{ ctx context.Context }

func (w contextWriter) Write(p []byte) (int, error) { return len(p), w.ctx.Err() }
