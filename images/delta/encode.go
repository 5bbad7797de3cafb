package delta

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	maxSegment = 4 << 20 // bytes of output
	stride     = 16      // bytes of the shortest match
	advantage  = 12      // bytes by which a match must exceed the current alignment to replace it
	maxGap     = 256     // bytes without a match beyond which literals compress better than differences
	maxWorkers = 4       // each needs about 50 MB
	smallIndex = 1 << 24 // entries of four bytes
)

// Encode writes the patch that turns base into target. Besides base, it needs a quarter of its size in memory.
func Encode(ctx context.Context, schema Schema, w io.Writer, base []byte, target io.Reader) error {
	return encode(ctx, schema, w, newIndex(base, stride), target, min(runtime.GOMAXPROCS(0), maxWorkers))
}

// EncodeSmall is like Encode, but uses one CPU and about 120 MB besides base. Its patch for a base above 256 MiB is
// larger, because it misses short matches.
func EncodeSmall(ctx context.Context, schema Schema, w io.Writer, base []byte, target io.Reader) error {
	return encode(ctx, schema, w, newIndex(base, stride*(1+len(base)/stride/smallIndex)), target, 1)
}

func encode(ctx context.Context, schema Schema, w io.Writer, x *index, target io.Reader, parallel int) error {
	segments := make([][]byte, parallel)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBetterCompression),
		zstd.WithEncoderConcurrency(len(segments)), zstd.WithWindowSize(maxSegment), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return err
	}
	for more := true; more; {
		var workers sync.WaitGroup
		clear(segments)
		for i := 0; i < len(segments) && more; i++ {
			var content []byte
			content, err = io.ReadAll(io.LimitReader(target, maxSegment))
			more = err == nil && len(content) == maxSegment
			if len(content) > 0 {
				workers.Go(func() { segments[i] = x.segment(schema, content, encoder) })
			}
		}
		workers.Wait()
		for _, s := range segments {
			if err == nil {
				_, err = w.Write(s)
			}
		}
		if err == nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			return fmt.Errorf("cannot encode patch: %w", err)
		}
	}
	return nil
}

// index finds strings of stride bytes at every multiple of step in a base.
type index struct {
	base  []byte
	table []uint32 // offset / stride, by hash
}

func newIndex(base []byte, step int) *index {
	x := &index{base: base, table: make([]uint32, len(base)/step+1)}
	for at := 0; at+stride <= len(base); at += step {
		*x.entry(base[at:]) = uint32(at / stride)
	}
	return x
}

func (x *index) entry(b []byte) *uint32 {
	hash := binary.LittleEndian.Uint64(b)*0x9e3779b97f4a7c15 ^
		bits.RotateLeft64(binary.LittleEndian.Uint64(b[8:])*0xc2b2ae3d27d4eb4f, 31)
	i, _ := bits.Mul64(hash*0xff51afd7ed558ccd, uint64(len(x.table)))
	return &x.table[i]
}

// segment encodes one segment.
func (x *index) segment(schema Schema, target []byte, encoder *zstd.Encoder) []byte {
	s := &scanner{base: x.base, target: target, differences: make([]byte, 0, len(target))}
	for at, matched := 0, 0; at+stride <= len(target); {
		if n := s.exact(at, s.shift); n >= 8 {
			if at-matched > maxGap {
				s.realign(at, s.shift)
			}
			at += n
			matched = at
			continue
		}
		shift := int(*x.entry(target[at:]))*stride - at
		n := s.exact(at, shift)
		if n < stride {
			at++
			continue
		}
		from := at // the index is sparse, so the match may begin earlier
		for from > max(s.start, at-4*stride) && s.agrees(from-1, shift) {
			from--
		}
		at += n
		if s.disagrees(from, at) {
			s.realign(from, shift)
		}
		matched = at
	}
	s.emit(s.extendForward(len(target)), len(target))
	out := binary.AppendUvarint(nil, uint64(len(target)))
	sections := [][]byte{s.commands, s.differences, s.literals}
	if schema != Dense {
		runs, others := sparse(s.differences)
		sections = [][]byte{s.commands, runs, others, s.literals}
	}
	for _, section := range sections {
		packed := encoder.EncodeAll(section, nil)
		out = append(binary.AppendUvarint(out, uint64(len(packed))), packed...)
	}
	return out
}

// scanner holds the state of encoding one segment. A shift aligns target[i] with base[i+shift].
type scanner struct {
	base, target []byte
	start        int // start of the target bytes that no command covers yet
	shift        int // the current alignment, which begins at start
	offset       int // the decoder's base offset

	commands, differences, literals []byte
}

func (s *scanner) agrees(at, shift int) bool {
	return uint(at+shift) < uint(len(s.base)) && s.target[at] == s.base[at+shift]
}

// exact returns the length of the exact match that begins at a target offset.
func (s *scanner) exact(at, shift int) (n int) {
	if !s.agrees(at, shift) {
		return 0
	}
	a := s.target[at:]
	b := s.base[at+shift:]
	size := min(len(a), len(b))
	for n+8 <= size && binary.LittleEndian.Uint64(a[n:]) == binary.LittleEndian.Uint64(b[n:]) {
		n += 8
	}
	for n < size && a[n] == b[n] {
		n++
	}
	return n
}

// disagrees reports whether the current alignment misses enough bytes of a range to be replaced.
func (s *scanner) disagrees(from, to int) bool {
	misses := 0
	for at := from; at < to && misses < advantage; at++ {
		if !s.agrees(at, s.shift) {
			misses++
		}
	}
	return misses == advantage
}

// extendForward returns the end, up to limit, at which the current alignment has the most hits over misses.
func (s *scanner) extendForward(limit int) int {
	end := s.start
	score := 0
	for at := s.start; at < limit; at++ {
		n := min(s.exact(at, s.shift), limit-at)
		at += n
		score += n
		if score > 0 {
			end = at
			score = 0
		}
		score--
	}
	return end
}

// realign ends the current alignment and begins one that matches at a target offset.
func (s *scanner) realign(match, shift int) {
	end := s.extendForward(match)
	begin := match
	// The new alignment extends backward as far as it gains. A literal counts as half a hit.
	for at, score := match-1, 0; at >= max(s.start, -shift) && score > -4*advantage; at-- {
		if s.agrees(at, shift) {
			score += 2
		}
		switch {
		case at >= end:
			score--
		case s.agrees(at, s.shift):
			score -= 2
		}
		if score > 0 {
			begin = at
			score = 0
		}
	}
	s.emit(min(end, begin), begin)
	s.shift = shift
}

// emit appends the command that adds to the base up to the target offset end, and inserts literals up to next.
func (s *scanner) emit(end, next int) {
	if next == s.start {
		return
	}
	move := 0
	if end > s.start {
		move = s.start + s.shift - s.offset
		s.offset = end + s.shift
		n := len(s.differences)
		s.differences = append(s.differences, s.target[s.start:end]...)
		added := s.differences[n:]
		for i, b := range s.base[s.start+s.shift : end+s.shift] {
			added[i] -= b
		}
	}
	s.commands = binary.AppendVarint(s.commands, int64(move))
	s.commands = binary.AppendUvarint(s.commands, uint64(end-s.start))
	s.commands = binary.AppendUvarint(s.commands, uint64(next-end))
	s.literals = append(s.literals, s.target[end:next]...)
	s.start = next
}
