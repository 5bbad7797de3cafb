package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

// moduleIndex maps module names and hardware aliases to the module files in this initrd and their dependencies. It is
// read from the text files that depmod writes (kmod, depmod.d(5)).
type moduleIndex struct {
	dir     string
	files   map[string]string   // module name to path below dir
	needs   map[string][]string // module name to names it depends on, nearest first
	soft    map[string][]string // softdep "pre:" entries: modules, or aliases such as crypto-crc32c
	aliases []moduleAlias
	loaded  map[string]bool
}

type moduleAlias struct {
	pattern, module string
	prefix          string // pattern up to its first special character
}

// readModuleIndex reads modules.dep, modules.alias and modules.softdep in dir. A missing alias or softdep file means no
// entries; a missing modules.dep is an error.
func readModuleIndex(fsys fs.FS, dir string) (*moduleIndex, error) {
	x := &moduleIndex{
		dir: dir, files: map[string]string{}, needs: map[string][]string{}, soft: map[string][]string{},
		loaded: map[string]bool{},
	}
	dep, err := fs.ReadFile(fsys, "modules.dep")
	if err != nil {
		return nil, fmt.Errorf("cannot read the module index: %v", err)
	}
	x.parseDep(dep)
	for name, parse := range map[string]func([]byte){"modules.alias": x.parseAlias, "modules.softdep": x.parseSoftdep} {
		b, err := fs.ReadFile(fsys, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %v", name, err)
		}
		parse(b)
	}
	return x, nil
}

func (x *moduleIndex) parseDep(b []byte) {
	eachLine(b, func(line string) {
		file, rest, ok := strings.Cut(line, ":")
		if !ok {
			return
		}
		name := moduleName(file)
		x.files[name] = file
		for _, f := range strings.Fields(rest) {
			x.needs[name] = append(x.needs[name], moduleName(f))
		}
	})
}

func (x *moduleIndex) parseAlias(b []byte) {
	eachLine(b, func(line string) {
		f := strings.Fields(line)
		if len(f) == 3 && f[0] == "alias" {
			prefix := f[1]
			if i := strings.IndexAny(prefix, `*?[\`); i >= 0 {
				prefix = prefix[:i]
			}
			x.aliases = append(x.aliases, moduleAlias{pattern: f[1], module: canonical(f[2]), prefix: prefix})
		}
	})
}

func (x *moduleIndex) parseSoftdep(b []byte) {
	eachLine(b, func(line string) {
		f := strings.Fields(line)
		if len(f) < 3 || f[0] != "softdep" {
			return
		}
		pre := false
		for _, word := range f[2:] {
			switch {
			case strings.HasSuffix(word, ":"):
				pre = word == "pre:"
			case pre:
				x.soft[canonical(f[1])] = append(x.soft[canonical(f[1])], word)
			}
		}
	})
}

func eachLine(b []byte, do func(string)) {
	s := bufio.NewScanner(bytes.NewReader(b))
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		if line := strings.TrimSpace(s.Text()); line != "" && line[0] != '#' {
			do(line)
		}
	}
}

// moduleName turns kernel/drivers/net/virtio_net.ko into virtio_net.
func moduleName(file string) string {
	name, _, _ := strings.Cut(path.Base(file), ".ko")
	return canonical(name)
}

// canonical folds '-' to '_', which the kernel treats alike in module names.
func canonical(name string) string { return strings.ReplaceAll(name, "-", "_") }

// match returns the modules whose alias pattern matches a device's modalias.
func (x *moduleIndex) match(modalias string) []string {
	var names []string
	for _, a := range x.aliases {
		// The prefix rules out nearly all of the thousands of patterns, at a fraction of the cost.
		if strings.HasPrefix(modalias, a.prefix) && matchAlias(a.pattern, modalias) {
			names = append(names, a.module)
		}
	}
	return names
}

// matchAlias matches the shell patterns of modules.alias: '*', '?' and '[...]' (fnmatch(3) without special '/').
func matchAlias(pattern, s string) bool {
	// path.Match treats '/' specially but aliases do not, so replace it on both sides.
	fold := func(v string) string { return strings.ReplaceAll(v, "/", "\x01") }
	ok, err := path.Match(fold(pattern), fold(s))
	return err == nil && ok
}

// load loads a module after its dependencies. A module that is not in the index is assumed to be built in or
// deliberately omitted from this image.
func (x *moduleIndex) load(name string) error { return x.loadWith(name, insertModule) }

// loadWith is like load, but inserts module files with insert.
func (x *moduleIndex) loadWith(name string, insert func(file string) error) error {
	name = canonical(name)
	file, known := x.files[name]
	if !known || x.loaded[name] {
		return nil
	}
	x.loaded[name] = true
	for _, pre := range x.soft[name] {
		for _, provider := range append([]string{pre}, x.match(pre)...) {
			// One provider is enough, such as crc32c_intel or crc32c_generic. If all fail, the dependent module fails.
			_ = x.loadWith(provider, insert)
		}
	}
	// modules.dep lists the nearest dependency first, so load in reverse order.
	for i := len(x.needs[name]) - 1; i >= 0; i-- {
		if err := x.loadWith(x.needs[name][i], insert); err != nil {
			return err
		}
	}
	return insert(filepath.Join(x.dir, file))
}

func insertModule(file string) error {
	f, err := openModule(file)
	if err != nil {
		return fmt.Errorf("cannot load kernel module: %v", err)
	}
	defer f.Close()
	if err := unix.FinitModule(int(f.Fd()), "", 0); err != nil && err != unix.EEXIST {
		return fmt.Errorf("cannot load kernel module %s: %v", filepath.Base(file), err)
	}
	return nil
}

// openModule opens the file of a module. If the initrd has it as file.zst, it is decompressed first.
func openModule(file string) (*os.File, error) {
	packed, err := os.ReadFile(file + ".zst")
	if err != nil {
		return os.Open(file)
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	plain, err := decoder.DecodeAll(packed, nil)
	if err != nil {
		return nil, fmt.Errorf("%s.zst: %v", file, err)
	}
	if err := os.WriteFile(file, plain, 0o644); err != nil {
		return nil, err
	}
	return os.Open(file)
}
