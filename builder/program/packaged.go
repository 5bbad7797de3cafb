package program

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zstd"

	"roost/images"
)

// PackagedDir is where the package roost-programs installs programs, relative to the directory of the executable.
const PackagedDir = "../lib/roost/programs"

// Packaged is the set of precompiled programs of published modules that are installed with roost. The zero value and
// nil are empty.
type Packaged struct {
	dir   string
	index []packagedProgram
}

// packagedProgram is an entry of the index.
type packagedProgram struct {
	Name   string        `json:"name"` // name for messages
	Key    string        `json:"key"`  // cache key
	SHA256 images.Digest `json:"sha256"`
	Size   int64         `json:"size"` // uncompressed bytes; the file is compressed with zstd
}

func (p packagedProgram) file() string { return p.Key + ".zst" }

const maxPackaged = 1 << 30 // bytes of a program

// OpenPackaged reads the index of a directory. A missing directory is empty.
func OpenPackaged(dir string) (*Packaged, error) {
	p := &Packaged{dir: dir}
	text, err := os.ReadFile(filepath.Join(dir, indexFile))
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &p.index)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the compiled programs in %s: %w; reinstall roost-programs", dir, err)
	}
	return p, nil
}

// Read returns the program with that key after verifying its digest. It returns fs.ErrNotExist if there is none.
func (p *Packaged) Read(key string) ([]byte, error) {
	if p == nil {
		return nil, fs.ErrNotExist
	}
	i := slices.IndexFunc(p.index, func(have packagedProgram) bool { return have.Key == key })
	if i < 0 {
		return nil, fs.ErrNotExist
	}
	want := p.index[i]
	text, err := p.read(want)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s from %s: %v; reinstall roost-programs", want.Name, p.dir, err)
	}
	return text, nil
}

func (p *Packaged) read(want packagedProgram) ([]byte, error) {
	if want.Size < 0 || want.Size > maxPackaged || filepath.Base(want.file()) != want.file() {
		return nil, errors.New("the index is invalid")
	}
	f, err := os.Open(filepath.Join(p.dir, want.file()))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	decoder, err := zstd.NewReader(f, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	text := bytes.NewBuffer(make([]byte, 0, want.Size+bytes.MinRead))
	if _, err := io.Copy(text, io.LimitReader(decoder, want.Size+1)); err != nil {
		return nil, err
	}
	if got := images.DigestOf(text.Bytes()); got != want.SHA256 {
		return nil, fmt.Errorf("its digest is %s, not %s", got, want.SHA256)
	}
	return text.Bytes(), nil
}

// WritePackaged writes programs of published modules to a directory. The map values are their names.
func WritePackaged(dir string, programs map[*Binary]string) error {
	index := make([]packagedProgram, 0, len(programs))
	for b, name := range programs {
		text, err := os.ReadFile(b.Path)
		if err != nil {
			return err
		}
		p := packagedProgram{Name: name, Key: b.Source.Hex(), SHA256: images.DigestOf(text), Size: int64(len(text))}
		index = append(index, p)
		if err := writePacked(filepath.Join(dir, p.file()), text); err != nil {
			return fmt.Errorf("cannot pack program %s: %w", name, err)
		}
	}
	slices.SortFunc(index, func(a, b packagedProgram) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Key, b.Key))
	})
	text, err := json.MarshalIndent(index, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, indexFile), append(text, '\n'), 0o644)
}

// writePacked compresses text into a file, deterministically.
func writePacked(file string, text []byte) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	encoder, err := zstd.NewWriter(f, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err == nil {
		_, err = encoder.Write(text)
		err = errors.Join(err, encoder.Close())
	}
	return errors.Join(err, f.Close())
}
