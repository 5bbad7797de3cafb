package tree

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"roost/images"
)

// Store is a directory of blobs by digest and trees by key. It is the cache behind every stage that produces trees.
// Any number of processes may use it concurrently. Files that a power failure leaves incomplete are detected and
// rebuilt.
type Store struct {
	dir   string
	heads sync.Pool // pool of *[smallBlob]byte
	crcs  sync.Map  // uint32 by digest; see SetCRC
}

// OpenStore opens the store in dir, and creates the directory if necessary.
func OpenStore(dir string) (*Store, error) {
	for _, section := range []string{"blobs", "trees", "tmp"} {
		if err := os.MkdirAll(filepath.Join(dir, section), 0o755); err != nil {
			return nil, fmt.Errorf("cannot open tree store: %w", err)
		}
	}
	return &Store{dir: dir}, nil
}

// FileTime is the modification time of every blob in Unix seconds, 1 January 2025, so that a file linked or copied
// from the store does not reveal when the cache was filled.
const FileTime = 1735689600

// Path returns the path of the blob d, which may not exist. The file must not be modified.
func (s *Store) Path(d images.Digest) string {
	digits := d.Hex()
	return filepath.Join(s.dir, "blobs", digits[:2], digits[2:])
}

// smallBlob is the size up to which content is hashed in memory, so that it is not written if the store already has
// it.
const smallBlob = 1 << 20

// Put stores the content of r and returns its digest and size in bytes. Large content is streamed.
func (s *Store) Put(r io.Reader) (images.Digest, int64, error) {
	buffer, ok := s.heads.Get().(*[smallBlob]byte)
	if !ok {
		buffer = new([smallBlob]byte)
	}
	defer s.heads.Put(buffer)
	n, err := io.ReadFull(r, buffer[:])
	if err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
		return "", 0, err
	}
	head := buffer[:n]
	if n < smallBlob {
		d := images.DigestOf(head)
		return d, int64(len(head)), s.putSmall(d, head)
	}
	return s.putStream(io.MultiReader(bytes.NewReader(head), r))
}

// PutBytes stores b.
func (s *Store) PutBytes(b []byte) (images.Digest, error) {
	d := images.DigestOf(b)
	return d, s.putSmall(d, b)
}

func (s *Store) putSmall(d images.Digest, b []byte) error {
	s.SetCRC(d, crc32.ChecksumIEEE(b))
	if s.Has(d, int64(len(b))) {
		return nil
	}
	return s.publish(s.Path(d), func(f *os.File) error {
		_, err := f.Write(b)
		return err
	})
}

func (s *Store) putStream(r io.Reader) (d images.Digest, size int64, err error) {
	f, err := os.CreateTemp(filepath.Join(s.dir, "tmp"), "blob-")
	if err != nil {
		return "", 0, fmt.Errorf("cannot store content: %w", err)
	}
	defer os.Remove(f.Name()) // fails harmlessly once renamed
	sum := sha256.New()
	crc := crc32.NewIEEE()
	size, err = io.Copy(io.MultiWriter(f, sum, crc), r)
	if err = errors.Join(err, finish(f)); err != nil {
		return "", 0, fmt.Errorf("cannot store content: %w", err)
	}
	d = images.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))
	s.SetCRC(d, crc.Sum32())
	if s.Has(d, size) {
		return d, size, nil
	}
	return d, size, s.moveIn(f.Name(), s.Path(d))
}

// publish writes a file under a temporary name and renames it to name.
func (s *Store) publish(name string, write func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Join(s.dir, "tmp"), "new-")
	if err != nil {
		return fmt.Errorf("cannot store content: %w", err)
	}
	defer os.Remove(f.Name()) // fails harmlessly once renamed
	if err := errors.Join(write(f), finish(f)); err != nil {
		return fmt.Errorf("cannot store content: %w", err)
	}
	return s.moveIn(f.Name(), name)
}

// finish closes f with the mode and the time that all files of the store have.
func finish(f *os.File) error {
	when := time.Unix(FileTime, 0)
	return errors.Join(f.Chmod(0o644), os.Chtimes(f.Name(), when, when), f.Close())
}

func (s *Store) moveIn(from, to string) error {
	err := os.Rename(from, to)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(filepath.Dir(to), 0o755); err == nil {
			err = os.Rename(from, to)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot store content: %w", err)
	}
	return nil
}

// Has reports whether the store has the blob d with size bytes.
func (s *Store) Has(d images.Digest, size int64) bool {
	info, err := os.Stat(s.Path(d))
	return err == nil && info.Size() == size
}

// SetCRC records the IEEE CRC of content that is known to have the digest d. Reads of that blob then detect damage by
// the CRC, at a fraction of the cost of SHA-256.
func (s *Store) SetCRC(d images.Digest, crc uint32) { s.crcs.Store(d, crc) }

// checksum returns the cheapest hash that verifies a blob, and its expected sum in hexadecimal.
func (s *Store) checksum(d images.Digest) (hash.Hash, string) {
	if crc, ok := s.crcs.Load(d); ok {
		return crc32.NewIEEE(), fmt.Sprintf("%08x", crc)
	}
	return sha256.New(), d.Hex()
}

// Open returns a verifying reader of the blob d. If the content does not match d, the reader returns an error and
// removes the blob, so that the next build recreates it.
func (s *Store) Open(d images.Digest) (io.ReadCloser, error) {
	f, err := os.Open(s.Path(d))
	if err != nil {
		return nil, fmt.Errorf("cannot open content %s: %w", d, err)
	}
	sum, want := s.checksum(d)
	return &checkedReader{store: s, file: f, blob: d, want: want, sum: sum}, nil
}

// ReadFile returns the entire blob d after verifying it. Use it for small files.
func (s *Store) ReadFile(d images.Digest) ([]byte, error) {
	b, err := os.ReadFile(s.Path(d))
	if err != nil {
		return nil, fmt.Errorf("cannot open content %s: %w", d, err)
	}
	sum, want := s.checksum(d)
	sum.Write(b)
	if hex.EncodeToString(sum.Sum(nil)) != want {
		return nil, s.drop(d)
	}
	return b, nil
}

// drop removes a blob that does not match its digest.
func (s *Store) drop(d images.Digest) error {
	os.Remove(s.Path(d))
	return fmt.Errorf("cannot read content %s: it was damaged and is removed from the cache; build again", d)
}

// checkedReader verifies a blob at EOF.
type checkedReader struct {
	store *Store
	file  *os.File
	blob  images.Digest
	want  string
	sum   hash.Hash
}

func (r *checkedReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.sum.Write(p[:n])
	if err == io.EOF && hex.EncodeToString(r.sum.Sum(nil)) != r.want {
		return n, r.store.drop(r.blob)
	}
	return n, err
}

func (r *checkedReader) Close() error { return r.file.Close() }

// SaveTree stores t under key, the digest of its inputs.
func (s *Store) SaveTree(key images.Digest, t Tree) error {
	b := t.Encode()
	if err := s.publish(s.treePath(key), func(f *os.File) error {
		sum := sha256.Sum256(b)
		if _, err := f.Write(sum[:]); err != nil {
			return err
		}
		_, err := f.Write(b)
		return err
	}); err != nil {
		return err
	}
	now := time.Now()
	return os.Chtimes(s.treePath(key), now, now)
}

// LoadTree returns the tree stored under key. It reports not found if the record is damaged or any of its blobs is
// missing.
func (s *Store) LoadTree(ctx context.Context, key images.Digest) (Tree, bool, error) {
	t, ok := s.peek(s.treePath(key))
	if !ok {
		return Tree{}, false, ctx.Err()
	}
	if now := time.Now(); os.Chtimes(s.treePath(key), now, now) != nil { // Prune reads when a tree was last used
		return Tree{}, false, nil
	}
	for _, e := range t.entries {
		if e.Type == File && !s.Has(e.Blob, e.Size) {
			return Tree{}, false, ctx.Err()
		}
	}
	return t, true, ctx.Err()
}

// peek reads a tree's record. It returns false if the record is missing, damaged or in an older format.
func (s *Store) peek(name string) (Tree, bool) {
	b, err := os.ReadFile(name)
	if err != nil || len(b) < sha256.Size || sha256.Sum256(b[sha256.Size:]) != [sha256.Size]byte(b[:sha256.Size]) {
		return Tree{}, false
	}
	t, err := Decode(b[sha256.Size:])
	return t, err == nil
}

func (s *Store) treePath(key images.Digest) string {
	digits := key.Hex()
	return filepath.Join(s.dir, "trees", digits[:2], digits[2:])
}

// Scratch creates an empty directory on the store's file system. The caller must remove it.
func (s *Store) Scratch(prefix string) (string, error) {
	dir, err := os.MkdirTemp(filepath.Join(s.dir, "tmp"), prefix)
	if err != nil {
		return "", fmt.Errorf("cannot create a working directory: %w", err)
	}
	return dir, nil
}
