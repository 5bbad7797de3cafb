package vmimport

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"

	"roost/appliance/api"
)

const maxMembers = 1000 // files of an OVA

// insideName returns the clean form of a name that an OVA or OVF has for one of its files.
func insideName(name string) (string, error) {
	clean := path.Clean(name)
	if !fs.ValidPath(clean) || strings.ContainsAny(name, `\:`) {
		return "", fmt.Errorf("it refers to %.200q, which is outside it; export the VM again", name)
	}
	return clean, nil
}

func (f *files) openOVA(name string) error {
	file, err := f.keep(os.Open(name))
	if err != nil {
		return err
	}
	members, ovf, err := readOVA(file)
	if err != nil {
		return err
	}
	return f.openOVF(func(name string) (*io.SectionReader, error) {
		if members[name] == nil {
			return nil, fmt.Errorf("the OVA has no file %q: %w; export the VM again", name, fs.ErrNotExist)
		}
		return members[name], nil
	}, ovf)
}

// readOVA returns the files of an OVA without extracting them, and the name of its OVF file.
func readOVA(file *io.SectionReader) (members map[string]*io.SectionReader, ovf string, err error) {
	members = map[string]*io.SectionReader{}
	archive := tar.NewReader(file)
	for range maxMembers {
		header, err := archive.Next()
		if err == io.EOF {
			break
		} else if err != nil && err != tar.ErrInsecurePath {
			return nil, "", errors.New("it is truncated, compressed, or no OVA; copy it again, or extract it and " +
				"import its .ovf file")
		}
		name, err := insideName(header.Name)
		switch {
		case err != nil:
			return nil, "", err
		case header.Typeflag == tar.TypeDir, header.Typeflag == tar.TypeXGlobalHeader,
			strings.HasPrefix(path.Base(name), "._"): // macOS adds these
			continue
		case header.Typeflag == tar.TypeSymlink, header.Typeflag == tar.TypeLink:
			return nil, "", fmt.Errorf("its file %q is a link, which may lead outside it; export the VM again", name)
		case header.Typeflag != tar.TypeReg, isSparse(header), members[name] != nil:
			return nil, "", fmt.Errorf("its file %q is sparse, special or repeated; extract it, and import its .ovf "+
				"file", name)
		}
		offset, _ := file.Seek(0, io.SeekCurrent) // it cannot fail
		members[name] = io.NewSectionReader(file, offset, header.Size)
		if strings.EqualFold(path.Ext(name), ".ovf") {
			ovf = cmp.Or(ovf, name)
		}
	}
	if ovf == "" {
		return nil, "", errors.New("it has no .ovf file; extract it, and import its disks")
	}
	return members, ovf, nil
}

func isSparse(header *tar.Header) bool {
	return header.PAXRecords["GNU.sparse.major"]+header.PAXRecords["GNU.sparse.numblocks"] != ""
}

// openOVF reads an OVF file, and the manifest beside it.
func (f *files) openOVF(open bundle, name string) error {
	file, err := open(name)
	if err != nil {
		return err
	}
	f.vm, err = parseOVF(readText(file, 0, maxText))
	if err != nil {
		return err
	}
	stem := strings.TrimSuffix(name, path.Ext(name))
	dir := path.Dir(name)
	f.vm.Name = cmp.Or(f.vm.Name, path.Base(stem))
	for _, d := range f.vm.Disks {
		f.bundles[d.Name] = func(name string) (*io.SectionReader, error) { return open(path.Join(dir, name)) }
	}
	file, err = open(stem + ".mf")
	if err == nil {
		f.digests = parseManifest(readText(file, 0, maxText))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// manifest has the digests of files in hexadecimal, by their names.
type manifest map[string]string

var manifestLine = regexp.MustCompile(`(?mi)SHA2?-?(?:1|256|512) ?\((.+)\) ?= ?([[:xdigit:]]+)\s*$`)

func parseManifest(content string) manifest {
	out := manifest{}
	for _, match := range manifestLine.FindAllStringSubmatch(content, -1) {
		out[path.Clean(match[1])] = strings.ToLower(match[2])
	}
	return out
}

// verify checks a file if the manifest has it.
func (m manifest) verify(ctx context.Context, name string, file *io.SectionReader) error {
	want := m[name]
	newHash := map[int]func() hash.Hash{40: sha1.New, 64: sha256.New, 128: sha512.New}[len(want)]
	if want == "" {
		return nil
	} else if newHash == nil {
		return fmt.Errorf("the manifest has an invalid digest for %s; export the VM again", name)
	}
	sum := newHash()
	content := io.NewSectionReader(file, 0, file.Size())
	var err error
	for err == nil {
		_, err = io.CopyN(sum, content, api.VMChunkSize)
		err = cmp.Or(ctx.Err(), err)
	}
	if err != io.EOF {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != want {
		return fmt.Errorf("%s has another digest than the manifest; copy it again", name)
	}
	return nil
}
