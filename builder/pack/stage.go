package pack

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"roost/builder/archive"
	"roost/images"
)

// Section is the part of the cache that holds packed artifacts.
const Section = "artifacts"

// stages runs the packing steps and caches their results.
type stages struct {
	cache *archive.Cache
	log   *slog.Logger
}

// record is the cached result of a step: its files and a note.
type record struct {
	Files map[string]images.Part `json:"files"`
	Note  string                 `json:"note,omitempty"`
}

// put writes one output of a step into the cache.
type put func(output string, write func(w io.Writer) error) error

// run returns the outputs of the step whose inputs have this key, from the cache or by calling make.
func (s stages) run(
	ctx context.Context, name, key string, make func(put put) (note string, err error),
) (map[string]File, string, error) {
	if files, note, err := s.find(key); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return files, note, err
	}
	if err := ctx.Err(); err != nil {
		return nil, "", err
	}
	started := time.Now()
	r := record{Files: map[string]images.Part{}}
	note, err := make(func(output string, write func(w io.Writer) error) error {
		counter := newCounter()
		if err := s.cache.PutEntry(Section, key+"."+output, func(w io.Writer) error {
			b := bufio.NewWriterSize(io.MultiWriter(w, counter), 1<<20)
			if err := write(b); err != nil {
				return err
			}
			return b.Flush()
		}); err != nil {
			return err
		}
		r.Files[output] = counter.part()
		return nil
	})
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", name, err)
	}
	r.Note = note
	text, err := json.Marshal(r)
	if err != nil {
		return nil, "", err
	}
	if err := s.cache.PutEntry(Section, key+".json",
		func(w io.Writer) error { _, err := w.Write(text); return err }); err != nil {
		return nil, "", err
	}
	s.log.Info("packed", "step", name, "took", time.Since(started).Round(time.Millisecond))
	return s.find(key)
}

// find looks up a step's outputs. It returns fs.ErrNotExist unless all of them exist with the recorded size.
func (s stages) find(key string) (map[string]File, string, error) {
	at, err := s.cache.Entry(Section, key+".json")
	if err != nil {
		return nil, "", err
	}
	text, err := os.ReadFile(at)
	if err != nil {
		return nil, "", err
	}
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, "", fs.ErrNotExist // damaged, so rebuild it
	}
	files := map[string]File{}
	for output, part := range r.Files {
		path, err := s.cache.Entry(Section, key+"."+output)
		if err != nil {
			return nil, "", err
		}
		if info, err := os.Stat(path); err != nil || info.Size() != part.Size {
			return nil, "", fs.ErrNotExist
		}
		files[output] = File{Path: path, Digest: part.Digest, Size: part.Size}
	}
	return files, r.Note, nil
}

// one runs a step with a single output.
func (s stages) one(ctx context.Context, name, key string, write func(w io.Writer) error) (File, error) {
	const output = "out"
	files, _, err := s.run(ctx, name, key, func(put put) (string, error) { return "", put(output, write) })
	return files[output], err
}

// keyOf returns the cache key of a step. The first input is the step's name and version, which must change with its
// behavior.
func keyOf(inputs ...string) string {
	h := sha256.New()
	for _, in := range inputs {
		h.Write(binary.AppendUvarint(nil, uint64(len(in))))
		io.WriteString(h, in)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// counter computes the digest and size of the data written to it.
type counter struct {
	hash.Hash
	n int64
}

func newCounter() *counter { return &counter{Hash: sha256.New()} }

func (c *counter) Write(p []byte) (int, error) {
	c.n += int64(len(p))
	return c.Hash.Write(p)
}

func (c *counter) part() images.Part {
	return images.Part{Digest: images.Digest("sha256:" + hex.EncodeToString(c.Sum(nil))), Size: c.n}
}

// Check verifies the digest of a file. A damaged file is removed from the cache, so that the next build recreates it.
func (f File) Check() error {
	d, err := digestFile(f.Path)
	if err != nil || d == f.Digest {
		return err
	}
	return errors.Join(fmt.Errorf("removed a damaged file from the cache: build again (%s)", f.Path),
		os.Remove(f.Path))
}

// digestFile returns the digest of a file on the host.
func digestFile(path string) (images.Digest, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	c := newCounter()
	if _, err := io.Copy(c, f); err != nil {
		return "", err
	}
	return c.part().Digest, nil
}
