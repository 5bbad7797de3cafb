package repository

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/kopia/kopia/repo/blob"
)

// Kopia adds each blob of its index to the current epoch, which is the highest that has a marker. An epoch is settled
// when the second one after it has begun. A checkpoint is a merged copy of a range of settled epochs. Readers load the
// longest chain of checkpoints from epoch 0, and the loose blobs of the later epochs.
const (
	indexPrefix     = "x"
	unsettledEpochs = 2

	// smallCheckpoint is the size in bytes below which a checkpoint is cheaper to merge than to read by itself.
	smallCheckpoint = 256 << 10
)

var (
	indexName  = regexp.MustCompile(`^x([nsr])(\d+)(?:_(\d+))?_[0-9a-f]{32}-(.*)-c(\d+)$`)
	markerName = regexp.MustCompile(`^xe(\d+)$`)
)

func markerOf(epoch int) blob.ID { return blob.ID(fmt.Sprintf("xe%d", epoch)) }

// indexSet is the blobs of the index that were written together.
type indexSet struct {
	kind        byte // n: loose; s: an epoch that kopia has merged; r: a checkpoint
	first, last int  // epochs
	blobs       []blob.ID
	size        int64     // bytes
	written     time.Time // time by the target's clock
}

func (s *indexSet) isCheckpoint() bool { return s.kind == 'r' }

// layout is the index as a list of the target shows it.
type layout struct {
	epoch int         // the current one
	sets  []*indexSet // the complete ones, by their first epoch
}

func parseLayout(blobs []blob.Metadata) (l layout) {
	partial := map[string]*indexSet{}
	for _, m := range blobs {
		if marker := markerName.FindStringSubmatch(string(m.BlobID)); marker != nil {
			l.epoch = max(l.epoch, number(marker[1]))
		}
		name := indexName.FindStringSubmatch(string(m.BlobID))
		if name == nil {
			continue
		}
		key := fmt.Sprint(name[1:])
		s := partial[key]
		if s == nil {
			s = &indexSet{kind: name[1][0], first: number(name[2]), last: number(cmp.Or(name[3], name[2]))}
			partial[key] = s
		}
		s.blobs = append(s.blobs, m.BlobID)
		s.size += m.Length
		if m.Timestamp.After(s.written) {
			s.written = m.Timestamp
		}
		if len(s.blobs) == number(name[5]) {
			l.sets = append(l.sets, s)
			delete(partial, key)
		}
	}
	slices.SortStableFunc(l.sets, func(a, b *indexSet) int { return cmp.Compare(a.first, b.first) })
	return l
}

// number parses digits of a name that [ownName] has matched, which limits their count.
func number(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}

// chainEnd returns the first epoch after the longest chain of checkpoints.
func (l layout) chainEnd() int {
	ends := map[int]bool{0: true}
	for _, s := range l.sets {
		if s.isCheckpoint() && ends[s.first] {
			ends[s.last+1] = true
		}
	}
	return slices.Max(slices.Collect(maps.Keys(ends)))
}

// hasGap reports whether a marker or a checkpoint is evidently missing. Only every other epoch may be empty.
func (l layout) hasGap() bool {
	filled := map[int]bool{}
	for _, s := range l.sets {
		if s.last > l.epoch || s.kind != 'n' && s.last > l.epoch-unsettledEpochs {
			return true
		}
		if !s.isCheckpoint() {
			filled[s.first] = true
		}
	}
	for epoch := l.chainEnd(); epoch < l.epoch-unsettledEpochs; epoch++ {
		if !filled[epoch] && !filled[epoch+1] {
			return true
		}
	}
	return false
}

// planCheckpoint returns the first epoch and the sources of a checkpoint that ends at an epoch, given only the sets in
// use. It includes the earlier checkpoints that are not much larger, so the chain has a logarithmic length.
func (l layout) planCheckpoint(last int) (first int, sources []*indexSet) {
	first = l.chainEnd()
	var size int64
	for _, s := range slices.Backward(l.sets) {
		if s.last > last {
			continue
		}
		if s.isCheckpoint() {
			if s.size > max(size*3/2, smallCheckpoint) {
				break
			}
			first = s.first
		}
		size += s.size
		sources = append(sources, s)
	}
	return first, sources
}

// superseded returns the blobs that a checkpoint has replaced by a time, unless they are in use.
func (l layout) superseded(by time.Time, inUse layout) (out []blob.ID) {
	used := map[blob.ID]bool{}
	end := inUse.chainEnd()
	for _, s := range inUse.sets {
		used[s.blobs[0]] = true
	}
	checkpoints := slices.DeleteFunc(slices.Clone(l.sets), func(c *indexSet) bool {
		return !c.isCheckpoint() || c.written.After(by)
	})
	for _, s := range l.sets {
		covers := func(c *indexSet) bool { return c != s && c.first <= s.first && s.last <= c.last }
		isUsed := slices.ContainsFunc(s.blobs, func(id blob.ID) bool { return used[id] })
		if !isUsed && s.last < end && slices.ContainsFunc(checkpoints, covers) {
			out = append(out, s.blobs...)
		}
	}
	return out
}
