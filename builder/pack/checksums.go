package pack

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"roost/builder/archive"
	"roost/builder/tree"
	"roost/images"
)

// checksum holds the checksums of a blob whose digest has been verified.
type checksum struct {
	SHA1 string `json:"sha1"` // SPDX requires it in addition to SHA-256
	CRC  uint32 `json:"crc"`  // detects later damage, at a fraction of the cost of SHA-256
}

// checksums maps the digests of blobs to their checksums.
type checksums map[images.Digest]checksum

// checksumsOf returns the checksums of the tree's files. It reads only those that were not in the previous image with
// the same name.
func checksumsOf(ctx context.Context, s stages, in Input) (checksums, error) {
	name := checksumsKey(in.Name, in.Architecture)
	known := s.loadChecksums(name)
	all := checksums{}
	var missing []images.Digest
	for _, e := range in.Tree.Entries() {
		if _, seen := all[e.Blob]; seen || e.Type != tree.File {
			continue
		}
		c, ok := known[e.Blob]
		all[e.Blob] = c
		if !ok {
			missing = append(missing, e.Blob)
		}
	}
	computed := make([]checksum, len(missing))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, d := range missing {
		group.Go(func() (err error) { computed[i], err = checksumOf(ctx, in.Store, d); return err })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for i, d := range missing {
		all[d] = computed[i]
	}
	return all, s.saveChecksums(name, all)
}

// checksumOf verifies a blob and returns its checksums.
func checksumOf(ctx context.Context, store *tree.Store, d images.Digest) (checksum, error) {
	r, err := store.Open(d)
	if err != nil {
		return checksum{}, err
	}
	h := sha1.New()
	crc := crc32.NewIEEE()
	_, err = io.Copy(io.MultiWriter(h, crc, contextWriter{ctx}), r)
	return checksum{SHA1: hex.EncodeToString(h.Sum(nil)), CRC: crc.Sum32()}, errors.Join(err, r.Close())
}

// saveChecksums stores checksums as JSON, preceded by its SHA-256.
func (s stages) saveChecksums(name string, all checksums) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(text)
	return s.cache.PutEntry(Section, name, func(w io.Writer) error {
		_, err := w.Write(slices.Concat(sum[:], text))
		return err
	})
}

// loadChecksums returns the stored checksums, or nil if they are missing or damaged.
func (s stages) loadChecksums(name string) checksums {
	at, err := s.cache.Entry(Section, name)
	if err != nil {
		return nil
	}
	b, err := os.ReadFile(at)
	if err != nil || len(b) < sha256.Size {
		return nil
	}
	var all checksums
	text := b[sha256.Size:]
	if sum := sha256.Sum256(text); !bytes.HasPrefix(b, sum[:]) || json.Unmarshal(text, &all) != nil {
		return nil
	}
	return all
}

func checksumsKey(name, architecture string) string {
	return keyOf("last checksums 1", name, architecture)
}

// LoadCRCs gives the store the CRCs of the files in the previous image with that name.
func LoadCRCs(cache *archive.Cache, store *tree.Store, name, architecture string) {
	for d, c := range (stages{cache: cache}).loadChecksums(checksumsKey(name, architecture)) {
		store.SetCRC(d, c.CRC)
	}
}

// verify returns an error if a blob is damaged.
func verify(store *tree.Store, d images.Digest) error {
	r, err := store.Open(d)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r)
	return errors.Join(err, r.Close())
}
