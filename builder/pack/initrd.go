package pack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"strings"

	"roost/images/frame"
)

// Prepare packs the parts of the initrd whose inputs are set: the modules if in has Kernel and Tree (which only needs
// the modules), and /init if it has Init. Image then finds them in the cache.
func Prepare(ctx context.Context, in Input) error {
	if in.Log == nil {
		in.Log = slog.New(slog.DiscardHandler)
	}
	s := stages{cache: in.Cache, log: in.Log}
	make := func() (err error) {
		if in.Kernel.Version != "" {
			var modules *moduleSet
			modules, err = chooseModules(in)
			if err == nil {
				_, err = packModules(ctx, s, in, modules)
			}
		}
		if in.Init != "" && err == nil {
			_, err = packInit(ctx, s, in)
		}
		return err
	}
	if in.Cores == nil {
		return make()
	}
	return in.Cores.Do(ctx, make)
}

// makeInitrd packs the initrd as four concatenated archives. The first is uncompressed, and holds CPU microcode and
// the data that differs between releases. The others hold /init, the selected kernel modules with their indexes under
// /lib/modules/RELEASE, and their firmware. Only a changed archive is compressed again.
func makeInitrd(ctx context.Context, s stages, in Input) (File, error) {
	if in.Prepared != nil {
		if err := in.Prepared(); err != nil {
			return File{}, err
		}
	}
	chosen, err := chooseModules(in)
	if err != nil {
		return File{}, err
	}
	modules, err := packModules(ctx, s, in, chosen)
	if err != nil {
		return File{}, err
	}
	firmware, err := packFirmware(ctx, s, in, chosen)
	if err != nil {
		return File{}, err
	}
	program, err := packInit(ctx, s, in)
	if err != nil {
		return File{}, err
	}
	osRelease, err := osReleaseOf(in)
	if err != nil {
		return File{}, err
	}
	// os-release(5) defines this file. ROOST_CREATED initializes a clock that has lost its battery.
	text := strings.TrimRight(osRelease, "\n") + fmt.Sprintf("\nROOST_CREATED=%d\n", in.Created.Unix())
	key := keyOf("initrd 5", string(program.Digest), string(modules.Digest), string(firmware.Digest),
		keyOfFiles(in.Microcode), text)
	return s.one(ctx, "initrd", key, func(w io.Writer) error {
		a := &cpio{w: w, dirs: map[string]bool{}}
		err := errors.Join(addMicrocode(a, in), a.file("etc/initrd-release", 0o644, []byte(text)), a.end(), a.pad(512))
		if err != nil {
			return err
		}
		return errors.Join(appendFile(w, program.Path), appendFile(w, modules.Path), appendFile(w, firmware.Path))
	})
}

func appendFile(w io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return errors.Join(err, f.Close())
}

// packInit packs /init and the files that the kernel needs before anything is mounted.
func packInit(ctx context.Context, s stages, in Input) (File, error) {
	digest, err := digestFile(in.Init)
	if err != nil {
		return File{}, err
	}
	return packArchive(ctx, s, "init", keyOf("init archive 2", string(digest)), func(a *cpio) error {
		for _, dir := range []string{"dev", "proc", "run", "sys"} {
			if err := a.directory(dir); err != nil {
				return err
			}
		}
		if err := a.entry(cpioHeader{name: "dev/console", mode: 0o020600, major: 5, minor: 1}, nil); err != nil {
			return err
		}
		program, err := os.ReadFile(in.Init)
		if err != nil {
			return err
		}
		return a.file("init", 0o755, program)
	})
}

// packModules packs the chosen kernel modules and their indexes.
func packModules(ctx context.Context, s stages, in Input, modules *moduleSet) (File, error) {
	key := keyOf("module archive 4", in.Kernel.Version, string(modules.dep), string(modules.alias),
		string(modules.softdep), keyOfFiles(modules.files))
	return packArchive(ctx, s, "initrd modules", key, func(a *cpio) error {
		home := strings.TrimPrefix(modules.home, "/usr/")
		for _, index := range []struct {
			name string
			text []byte
		}{{"modules.alias", modules.alias}, {"modules.dep", modules.dep}, {"modules.softdep", modules.softdep}} {
			if err := a.file(path.Join(home, index.name), 0o644, index.text); err != nil {
				return err
			}
		}
		return addModules(a, in, modules)
	})
}

// largeDriver is the size in bytes from which a driver is compressed individually. The virtio drivers are smaller, so
// test/guest can load them as they are.
const largeDriver = 512 << 10

// addModules adds the module files. Large drivers make up most of the initrd and a machine needs few of them, so each
// is compressed individually as NAME.ko.zst, and /init decompresses only those that it loads.
func addModules(a *cpio, in Input, modules *moduleSet) error {
	encoder, err := frame.NewEncoder(1)
	if err != nil {
		return err
	}
	defer encoder.Close()
	for _, e := range modules.files {
		content, err := in.Store.ReadFile(e.Blob)
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(e.Path, "/usr/")
		if len(content) >= largeDriver && strings.HasPrefix(e.Path, path.Join(modules.home, driversDir)) {
			name += ".zst"
			content = encoder.EncodeAll(content, nil)
		}
		if err := a.file(name, 0o644, content); err != nil {
			return err
		}
	}
	return nil
}

// packArchive compresses one archive.
func packArchive(ctx context.Context, s stages, name, key string, write func(a *cpio) error) (File, error) {
	return s.one(ctx, name, key, func(w io.Writer) error {
		encoder, err := frame.NewArchiveWriter(w)
		if err != nil {
			return err
		}
		a := &cpio{w: io.MultiWriter(encoder, contextWriter{ctx}), dirs: map[string]bool{}}
		err = write(a)
		if err == nil {
			err = a.end()
		}
		return errors.Join(err, encoder.Close())
	})
}

// cpio writes a newc archive (Linux Documentation/driver-api/early-userspace/buffer-format.rst). All timestamps are
// zero, because nothing reads them.
type cpio struct {
	w     io.Writer
	size  int // bytes written
	inode int
	dirs  map[string]bool
}

type cpioHeader struct {
	name         string
	mode         uint32
	major, minor uint32
}

// directory adds a directory and its parents, once.
func (a *cpio) directory(name string) error {
	if name == "." || a.dirs[name] {
		return nil
	}
	a.dirs[name] = true
	if err := a.directory(path.Dir(name)); err != nil {
		return err
	}
	return a.entry(cpioHeader{name: name, mode: 0o040755}, nil)
}

func (a *cpio) file(name string, mode uint32, content []byte) error {
	if err := a.directory(path.Dir(name)); err != nil {
		return err
	}
	return a.entry(cpioHeader{name: name, mode: 0o100000 | mode}, content)
}

// alignedFile adds a file whose content starts at a multiple of 16 bytes, as Intel's CPUs require of microcode. It
// pads the name with NULs, which the format allows.
func (a *cpio) alignedFile(name string, content []byte) error {
	const header = 110
	if err := a.directory(path.Dir(name)); err != nil {
		return err
	}
	return a.file(name+strings.Repeat("\x00", -(a.size+header+len(name)+1)&15), 0o644, content)
}

// pad writes zeros up to a multiple of n bytes.
func (a *cpio) pad(n int) error { return a.write(make([]byte, (n-a.size%n)%n)) }

func (a *cpio) write(b []byte) error {
	a.size += len(b)
	_, err := a.w.Write(b)
	return err
}

func (a *cpio) end() error { return a.entry(cpioHeader{name: "TRAILER!!!"}, nil) }

func (a *cpio) entry(h cpioHeader, content []byte) error {
	a.inode++
	head := fmt.Sprintf("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00",
		a.inode, h.mode, 0, 0, 1, 0, len(content), 0, 0, h.major, h.minor, len(h.name)+1, 0, h.name)
	for _, part := range [][]byte{[]byte(head), content} {
		if err := errors.Join(a.write(part), a.pad(4)); err != nil {
			return err
		}
	}
	return nil
}
