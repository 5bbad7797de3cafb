package repository

import (
	"context"
	"crypto/aes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/content/index"
	"github.com/kopia/kopia/repo/format"
	"golang.org/x/sync/errgroup"
)

const (
	shardEntries = 350_000 // entries of a blob of the index; each needs 300 bytes until that is written

	// The numbers of loose sets at which the index is merged. Kopia reads each with a request, and searches each large
	// one for every content.
	maxLoose, maxLargeLoose = 32, 3
)

// emptyIndex is the header of an index of version 2 with keys of 17 bytes, entries of 16, and no content. Kopia reads
// that, but does not write it.
const emptyIndex = "\x02\x11\x00\x10" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// indexStore reads and writes the blobs of kopia's index. Kopia itself merges them only after three days, and offers no
// access to the entries of contents that it has dropped.
type indexStore struct {
	view   *view
	format format.Provider
}

func (r *Repository) indexStore() indexStore { return indexStore{r.view, r.kopia.FormatManager()} }

// newBufferFor returns the kind of buffer to which a cipher of kopia writes. Its type cannot be imported.
func newBufferFor[In, Out any](func(In, []byte, *Out) error) *Out { return new(Out) }

func (s indexStore) readBlob(ctx context.Context, id blob.ID) (index.Index, error) {
	cipher := s.format.Encryptor()
	sealed := newBufferFor(cipher.Decrypt)
	plain := newBufferFor(cipher.Decrypt)
	defer sealed.Close()
	defer plain.Close()
	if err := s.view.GetBlob(ctx, id, 0, -1, sealed); err != nil {
		return nil, err
	}
	name, _, _ := strings.Cut(string(id), "-")
	iv, _ := hex.DecodeString(name[len(name)-2*aes.BlockSize:]) // indexName has matched
	if err := cipher.Decrypt(sealed.Bytes(), iv, plain); err != nil {
		return nil, err
	}
	return index.Open(plain.ToByteSlice(), nil, cipher.Overhead)
}

// read returns the sets that are intact, and the error of a damaged one. Its last error is no evidence of damage.
func (s indexStore) read(ctx context.Context, sets []*indexSet) (intact index.Merged, damage, _ error) {
	parts := make([]index.Merged, len(sets))
	failures := make([]error, len(sets))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(parallelRequests)
	for i, set := range sets {
		reading.Go(func() error {
			for _, id := range set.blobs {
				part, err := s.readBlob(ctx, id)
				if errors.As(err, &outage{}) {
					return err
				}
				if err != nil {
					failures[i] = fmt.Errorf("cannot read %s: %w", id, err)
					return nil
				}
				parts[i] = append(parts[i], part)
			}
			return nil
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, nil, err
	}
	for i, failure := range failures {
		if failure == nil {
			intact = append(intact, parts[i]...)
		} else {
			damage = failure
		}
	}
	return intact, damage, nil
}

// writeBlob writes one of the blobs of a set, as kopia does: its name has the hash that is its initialization vector.
func (s indexStore) writeBlob(ctx context.Context, prefix, suffix string, entries index.Builder) error {
	cipher := s.format.Encryptor()
	plain := newBufferFor(cipher.Encrypt)
	sealed := newBufferFor(cipher.Encrypt)
	defer plain.Close()
	defer sealed.Close()
	if len(entries) == 0 {
		plain.Append([]byte(emptyIndex))
	} else if err := entries.Build(plain, index.Version2); err != nil {
		return err
	}
	hash := s.format.HashFunc()(nil, plain.Bytes())
	if err := cipher.Encrypt(plain.Bytes(), hash[len(hash)-aes.BlockSize:], sealed); err != nil {
		return err
	}
	return s.view.addToIndex(ctx, blob.ID(fmt.Sprintf("%s%x%s", prefix, hash, suffix)), sealed.ToByteSlice())
}

// newSetSuffix returns the end of the names of a new set. Kopia ignores a checkpoint until it has all its blobs.
func newSetSuffix(blobs int) string {
	var id [8]byte
	rand.Read(id[:])
	return fmt.Sprintf("-s%x-c%d", id, blobs)
}

// writeLoose adds entries to an epoch.
func (s indexStore) writeLoose(ctx context.Context, epoch int, entries index.Builder) error {
	return s.writeBlob(ctx, fmt.Sprintf("xn%d_", epoch), newSetSuffix(1), entries)
}

// writeCheckpoint merges the indexes of at least two epochs; kopia misreads a checkpoint of one.
func (s indexStore) writeCheckpoint(ctx context.Context, first, last int, sources index.Merged) error {
	shards := sources.ApproximateCount()/shardEntries + 1
	boundary := func(shard int) index.IDPrefix { return index.IDPrefix(fmt.Sprintf("%04x", shard<<16/shards)) }
	prefix := fmt.Sprintf("xr%d_%d_", first, last)
	suffix := newSetSuffix(shards)
	for shard := range shards {
		ids := index.AllIDs
		if shard > 0 {
			ids.StartID = boundary(shard)
		}
		if shard < shards-1 {
			ids.EndID = boundary(shard + 1)
		}
		entries := make(index.Builder, sources.ApproximateCount()/shards)
		for _, source := range sources {
			err := source.Iterate(ids, func(entry content.Info) error {
				entries.Add(entry)
				return nil
			})
			if err != nil {
				return err
			}
		}
		if err := s.writeBlob(ctx, prefix, suffix, entries); err != nil {
			return err
		}
	}
	return nil
}

// settle begins the second epoch after one. A writer that has not noticed that in time fails, and loses nothing.
func (s indexStore) settle(ctx context.Context, epoch int) error {
	return s.view.addToIndex(ctx, markerOf(epoch+unsettledEpochs), []byte("epoch-marker"))
}

// indexInUse returns the sets that kopia has loaded.
func (r *Repository) indexInUse(ctx context.Context) (layout, error) {
	epochs, ok, err := r.kopia.ContentReader().EpochManager(ctx)
	if err != nil {
		return layout{}, err
	}
	if !ok {
		return layout{}, errors.New("its index has no epochs; use an empty directory or prefix")
	}
	state, err := epochs.Current(ctx)
	if err != nil {
		return layout{}, err
	}
	blobs, _, err := epochs.GetCompleteIndexSet(ctx, state.WriteEpoch+1)
	return parseLayout(append(blobs, state.EpochMarkerBlobs...)), err
}

// mergeIndex writes a checkpoint if the index has at least some loose sets. It deletes nothing.
func (r *Repository) mergeIndex(ctx context.Context, least int) (err error) {
	defer wrap(&err, "merge the index")
	before, err := r.indexInUse(ctx)
	loose := 0
	for _, s := range before.sets {
		if !s.isCheckpoint() {
			loose++
		}
	}
	if err != nil || loose < least {
		return err
	}
	store := r.indexStore()
	last := max(before.epoch, before.chainEnd()+1)
	if err := store.settle(ctx, last); err != nil {
		return err
	}
	if err := r.kopia.Refresh(ctx); err != nil {
		return err
	}
	settled, err := r.indexInUse(ctx)
	if err != nil || settled.chainEnd() >= last { // another process has merged it
		return err
	}
	first, sets := settled.planCheckpoint(last)
	sources, damage, err := store.read(ctx, sets)
	if err := errors.Join(damage, err); err != nil {
		return err
	}
	if err := store.writeCheckpoint(ctx, first, last, sources); err != nil {
		return err
	}
	return r.kopia.Refresh(ctx)
}

// deleteSuperseded deletes the blobs of the index that a checkpoint has replaced by a time.
func (r *Repository) deleteSuperseded(ctx context.Context, by time.Time) error {
	inUse, err := r.indexInUse(ctx)
	if err != nil {
		return err
	}
	blobs, err := r.target.list(ctx, indexPrefix)
	if err != nil {
		return err
	}
	return blob.DeleteMultiple(ctx, r.target, parseLayout(blobs).superseded(by, inUse), parallelRequests)
}
