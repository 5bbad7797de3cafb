package powercut_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/images/disk/esp"
	"roost/test/powercut"
	"roost/updater/boot"
	"roost/updater/loader"
)

const (
	globalVendor = "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
	loaderVendor = "-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
)

// nvram holds the values of EFI variables by file name.
type nvram map[string]string

// readNVRAM reads the variables of the boot manager, and db and dbx.
func readNVRAM(dir string) nvram {
	vars := nvram{}
	for _, file := range must(filepath.Glob(filepath.Join(dir, "[Bd]*"))) {
		vars[filepath.Base(file)] = string(must(os.ReadFile(file))[4:])
	}
	return vars
}

func (n nvram) write(t *testing.T, dir string) {
	for name, value := range n {
		put(t, filepath.Join(dir, name), []byte("\x07\x00\x00\x00"+value))
	}
}

func wide(ascii string) string { return strings.Join(strings.Split(ascii+"\x00", ""), "\x00") + "\x00" }

// firmware is the model of a boot manager with two EFI system partitions. TestLoaderUpdateOnFirmware compares it with
// OVMF. It is pessimistic: any partial or mixed loader hangs the machine.
type firmware struct {
	loaders []*loader.Loader // that work

	rejects         []byte // a loader that the firmware skips, or that its watchdog ends
	returns         []byte // a loader that runs, and starts nothing
	ignoresNext     bool
	ignoresCounters bool
}

// option is a file on one of the two partitions.
type option struct {
	partition int
	path      string
}

// booted is the result of a boot.
type booted struct {
	option
	first   int // partition of the first loader that ran
	loader  *loader.Loader
	name    boot.Name
	version string
}

// options returns BootNext, BootOrder, and then the default path of each partition.
func (f firmware) options(vars nvram) (list []option) {
	order := vars["BootOrder"+globalVendor]
	if !f.ignoresNext {
		order = vars["BootNext"+globalVendor] + order
	}
	for ; order != ""; order = order[2:] {
		value := vars[fmt.Sprintf("Boot%02X%02X", order[1], order[0])+globalVendor]
		for n, x := range extents() {
			for _, path := range boot.LoaderPaths("amd64") {
				if strings.Contains(value, string(x.UUID[:])) && strings.Contains(value, wide(path)) {
					list = append(list, option{n, strings.ReplaceAll(path[1:], `\`, "/")})
				}
			}
		}
	}
	return append(list, option{0, esp.FallbackLoader("amd64")}, option{1, esp.FallbackLoader("amd64")})
}

// powerOn returns an error unless an intact UKI boots with its add-on.
func (f firmware) powerOn(d io.ReaderAt, vars nvram) (up booted, err error) {
	up.first = -1
	for _, up.option = range f.options(vars) {
		x := extents()[up.partition]
		list, _ := powercut.ReadFAT(d, x.Offset, x.Size) // no file system has no files
		files := map[string]powercut.File{}
		model := boot.Model{}
		for _, file := range list {
			files[file.Path] = file
			if name, ok := strings.CutPrefix(file.Path, "EFI/Linux/"); ok && !strings.Contains(name, "/") {
				_, version, listed := strings.Cut(string(file.Content()), "IMAGE_VERSION=")
				version, _, _ = strings.Cut(version, "\n")
				model.Images = append(model.Images, boot.Image{File: name, Version: version, Listed: listed})
			}
		}
		if files[up.path].Size == 0 {
			continue
		}
		up.loader = f.identify(files, up.path)
		if up.loader == nil {
			return up, fmt.Errorf("%v is a partial or mixed loader", up.option)
		}
		if bytes.Equal(up.loader.Program, f.rejects) {
			continue
		}
		if up.first < 0 {
			up.first = up.partition
		}
		order := model.Order()
		if len(order) == 0 || bytes.Equal(up.loader.Program, f.returns) ||
			!bytes.Equal(files["EFI/Linux/"+order[0].File].Content(), kernel(order[0].Version)) {
			continue
		}
		up.version = order[0].Version
		up.name, _ = boot.ParseName(order[0].File)
		if string(files["EFI/Linux/"+up.name.Base+".efi.extra.d/nosmt.addon.efi"].Content()) != "nosmt" {
			return up, fmt.Errorf("%v boots %s without its add-on", up.option, up.name)
		}
		return up, nil
	}
	return up, errors.New("no boot option works")
}

func (f firmware) identify(files map[string]powercut.File, entry string) *loader.Loader {
	i := slices.IndexFunc(f.loaders, func(l *loader.Loader) bool {
		for path, content := range esp.LoaderCopy("amd64", entry, l.Program, l.Shim) {
			if !bytes.Equal(files[path].Content(), content) {
				return false
			}
		}
		return true
	})
	if i < 0 {
		return nil
	}
	return f.loaders[i]
}
