package program

import (
	"archive/zip"
	"cmp"
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"roost/builder/archive"
	"roost/images"
)

// embeddedSection is the ELF section that holds embedded programs: a ZIP file with an index and one entry per program,
// named by its cache key. A separate section survives stripping and signing, and does not affect running the file or
// reading its symbols or build information.
const embeddedSection = ".roost.programs"

const indexFile = "index.json"

// Embedded is the set of compiled programs inside an executable. The zero value and nil are empty.
type Embedded struct {
	path  string
	index []embeddedProgram
}

// embeddedProgram is an entry of the index.
type embeddedProgram struct {
	Package      string        `json:"package"` // "./appliance/roostd"
	Architecture string        `json:"architecture"`
	Toolchain    string        `json:"toolchain"`
	Source       images.Digest `json:"source"` // digest of the module's files
	SHA256       images.Digest `json:"sha256"` // digest of the binary
}

func (p embeddedProgram) key() string {
	return cacheKey(p.Toolchain, p.Source, p.Package, p.Architecture)
}

// OpenEmbedded reads the index of the programs embedded in an executable.
func OpenEmbedded(path string) (*Embedded, error) {
	c := &Embedded{path: path}
	err := c.open(func(z *zip.Reader) error {
		f, err := z.Open(indexFile)
		if err != nil {
			return err
		}
		defer f.Close()
		return json.NewDecoder(f).Decode(&c.index)
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read the programs embedded in %s: %w", path, err)
	}
	return c, nil
}

// open calls use with the ZIP file. It returns fs.ErrNotExist if there is none.
func (c *Embedded) open(use func(z *zip.Reader) error) error {
	f, err := elf.Open(c.path)
	if err != nil {
		return err
	}
	defer f.Close()
	section := f.Section(embeddedSection)
	if section == nil {
		return fs.ErrNotExist
	}
	z, err := zip.NewReader(section, int64(section.Size))
	if err != nil {
		return err
	}
	return use(z)
}

// Empty reports whether no program is embedded.
func (c *Embedded) Empty() bool { return c == nil || len(c.index) == 0 }

// lookup returns the embedded program for s, whichever sources it was built from.
func (c *Embedded) lookup(cache *archive.Cache, s Source) (*Binary, error) {
	if !c.Empty() {
		for _, p := range c.index {
			if p.Package != s.Package || p.Architecture != s.Architecture {
				continue
			}
			path, err := cache.Entry(Section, p.key())
			if errors.Is(err, fs.ErrNotExist) {
				path, err = c.unpack(cache, p.key())
			}
			return &Binary{Path: path, Source: p.Source, Toolchain: p.Toolchain}, err
		}
	}
	return nil, fmt.Errorf(
		"cannot find program %s for %s: it is not embedded in this roost; run in a checkout of Roost, or pass one with --source",
		s.Package,
		s.Architecture,
	)
}

// unpack copies the embedded program with that key into the cache. It returns fs.ErrNotExist if there is none.
func (c *Embedded) unpack(cache *archive.Cache, key string) (string, error) {
	if c.Empty() {
		return "", fs.ErrNotExist
	}
	i := slices.IndexFunc(c.index, func(p embeddedProgram) bool { return p.key() == key })
	if i < 0 {
		return "", fs.ErrNotExist
	}
	err := c.open(func(z *zip.Reader) error {
		f, err := z.Open(key)
		if err != nil {
			return err
		}
		defer f.Close()
		text, err := io.ReadAll(f)
		if err != nil {
			return err
		}
		if got := images.DigestOf(text); got != c.index[i].SHA256 {
			return fmt.Errorf("its digest is %s, not %s: reinstall roost", got, c.index[i].SHA256)
		}
		return cache.PutEntry(Section, key, func(w io.Writer) error {
			_, err := w.Write(text)
			return err
		})
	})
	if err != nil {
		return "", fmt.Errorf("cannot extract program %s from %s: %w", c.index[i].Package, c.path, err)
	}
	return cache.Entry(Section, key)
}

// Embed adds programs, keyed by their source, to an ELF executable that has none.
func Embed(executable string, programs map[Source]*Binary) (err error) {
	f, err := os.OpenFile(executable, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("cannot add programs: %w", err)
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			err = fmt.Errorf("cannot add programs to %s: %w", executable, err)
		}
	}()
	return addSection(f, embeddedSection, func(w io.Writer) error { return writeEmbedded(w, programs) })
}

func writeEmbedded(w io.Writer, programs map[Source]*Binary) error {
	z := zip.NewWriter(w)
	index := make([]embeddedProgram, 0, len(programs))
	paths := map[string]string{}
	for s, b := range programs {
		text, err := os.ReadFile(b.Path)
		if err != nil {
			return err
		}
		p := embeddedProgram{
			Package:      s.Package,
			Architecture: s.Architecture,
			Toolchain:    b.Toolchain,
			Source:       b.Source,
			SHA256:       images.DigestOf(text),
		}
		index = append(index, p)
		paths[p.key()] = b.Path
	}
	slices.SortFunc(index, func(a, b embeddedProgram) int {
		return cmp.Or(cmp.Compare(a.Package, b.Package), cmp.Compare(a.Architecture, b.Architecture))
	})
	for _, p := range index {
		entry, err := z.Create(p.key())
		if err == nil {
			err = copyFile(entry, paths[p.key()])
		}
		if err != nil {
			return err
		}
	}
	entry, err := z.Create(indexFile)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(entry).Encode(index), z.Close())
}

// addSection adds a section to a 64-bit little-endian ELF file. It appends the content, a new section name table and a
// new section header table, and then updates the file header to point to them. Nothing else moves.
func addSection(f *os.File, name string, write func(w io.Writer) error) error {
	old, err := elf.NewFile(f)
	if err != nil {
		return err
	}
	if old.Class != elf.ELFCLASS64 || old.Data != elf.ELFDATA2LSB || old.Section(name) != nil {
		return fmt.Errorf("it is not a 64-bit little-endian file, or already has a section %s", name)
	}
	var header elf.Header64
	if err := binary.Read(io.NewSectionReader(f, 0, 64), binary.LittleEndian, &header); err != nil {
		return err
	}
	table := make([]elf.Section64, header.Shnum)
	if err := binary.Read(io.NewSectionReader(f, int64(header.Shoff), int64(header.Shnum)*64), binary.LittleEndian,
		table); err != nil {
		return err
	}
	names, err := old.Sections[header.Shstrndx].Data()
	if err != nil {
		return err
	}
	end := func() (uint64, error) {
		at, err := f.Seek(0, io.SeekEnd)
		if err == nil && at%8 != 0 {
			at, err = f.Seek(8-at%8, io.SeekCurrent)
		}
		return uint64(at), err
	}
	section := elf.Section64{Name: uint32(len(names)), Type: uint32(elf.SHT_PROGBITS), Addralign: 8}
	section.Off, err = end()
	if err != nil {
		return err
	}
	if err := write(io.NewOffsetWriter(f, int64(section.Off))); err != nil {
		return err
	}
	after, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	section.Size = uint64(after) - section.Off
	names = append(append(names, name...), 0)
	stringTable := &table[header.Shstrndx]
	stringTable.Off, err = end()
	if err != nil {
		return err
	}
	stringTable.Size = uint64(len(names))
	if _, err := f.Write(names); err != nil {
		return err
	}
	header.Shoff, err = end()
	if err != nil {
		return err
	}
	if err := binary.Write(f, binary.LittleEndian, append(table, section)); err != nil {
		return err
	}
	header.Shnum++
	return binary.Write(io.NewOffsetWriter(f, 0), binary.LittleEndian, header)
}
