package delta

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// slack is the number of bytes by which a section may exceed the output of its segment.
const slack = 4096

// Decode returns the size bytes that a patch makes of base. It needs at most 28 MiB of memory.
func Decode(schema Schema, patch io.Reader, base io.ReaderAt, size int64) io.Reader {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(maxSegment+slack))
	return &reader{schema: schema, patch: bufio.NewReader(patch), base: base, left: size, decoder: decoder, err: err}
}

type reader struct {
	schema  Schema
	patch   *bufio.Reader
	base    io.ReaderAt
	left    int64 // bytes that later segments must produce
	decoder *zstd.Decoder
	unread  []byte // the end of output
	err     error

	packed, commands, runs, differences, literals, output []byte // reused for each segment
}

func (r *reader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		r.err = r.next()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// next decodes the next segment. It returns io.EOF if patch and output have both ended.
func (r *reader) next() error {
	if _, err := r.patch.Peek(1); err == io.EOF && r.left == 0 {
		return io.EOF
	} else if err != nil && err != io.EOF {
		return fmt.Errorf("cannot read patch: %w", err)
	}
	if err := r.segment(); err != nil {
		// The cause is not wrapped: a caller must not mistake a truncated patch for the end of the output.
		return fmt.Errorf("cannot apply patch %d bytes before its end: %v", r.left, err)
	}
	r.unread = r.output
	r.left -= int64(len(r.output))
	return nil
}

func (r *reader) segment() error {
	size, err := binary.ReadUvarint(r.patch)
	if err != nil {
		return err
	}
	if limit := min(r.left, maxSegment); size == 0 || limit <= 0 || size > uint64(limit) {
		return fmt.Errorf("a segment has %d bytes, want 1 to %d", size, limit)
	}
	sections := []*[]byte{&r.commands, &r.runs, &r.differences, &r.literals}
	if r.schema == Dense {
		sections = []*[]byte{&r.commands, &r.differences, &r.literals}
	}
	for _, section := range sections {
		*section, err = r.section(*section, int(size)+slack)
		if err != nil {
			return err
		}
	}
	r.output = slices.Grow(r.output[:0], int(size))[:size]
	return r.execute()
}

// section reads a section of at most limit bytes, reusing buffer.
func (r *reader) section(buffer []byte, limit int) ([]byte, error) {
	length, err := binary.ReadUvarint(r.patch)
	if err != nil {
		return nil, err
	}
	if length > uint64(limit) {
		return nil, fmt.Errorf("a section has %d bytes, limit %d", length, limit)
	}
	r.packed = slices.Grow(r.packed[:0], int(length))[:length]
	if _, err := io.ReadFull(r.patch, r.packed); err != nil {
		return nil, err
	}
	return r.decoder.DecodeAll(r.packed, slices.Grow(buffer[:0], limit))
}

// execute fills the output of a segment from its sections.
func (r *reader) execute() error {
	commands := bytes.NewReader(r.commands)
	var differences adder = &sparseAdder{runs: r.runs, others: r.differences}
	if r.schema == Dense {
		differences = &denseAdder{r.differences}
	}
	literals := r.literals
	out := r.output
	for offset := int64(0); len(out) > 0; {
		move, err1 := binary.ReadVarint(commands)
		add, err2 := binary.ReadUvarint(commands)
		insert, err3 := binary.ReadUvarint(commands)
		offset += move
		if err1 != nil || err2 != nil || err3 != nil || offset < 0 || add > uint64(len(out)) ||
			insert > uint64(len(literals)) || add+insert == 0 || add+insert > uint64(len(out)) {
			return errors.New("a command is invalid")
		}
		if add > 0 {
			if n, err := r.base.ReadAt(out[:add], offset); n < int(add) {
				return fmt.Errorf("cannot read %d bytes of the base at %d: %w", add, offset, err)
			}
		}
		if !differences.add(out[:add]) {
			return errors.New("differences are missing")
		}
		copy(out[add:], literals[:insert])
		literals = literals[insert:]
		out = out[add+insert:]
		offset += int64(add)
	}
	if commands.Len()+len(literals) > 0 || !differences.isUsedUp() {
		return errors.New("a segment has unused data")
	}
	return nil
}
