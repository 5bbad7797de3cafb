package esp

import (
	"bytes"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"roost/images"
	"roost/images/uki"
)

// Certificate is the file that a person selects in MokManager.
const Certificate = "roost.cer"

// SecondStage returns the name of the program that shim starts from its own directory. It is compiled into shim.
func SecondStage(architecture string) string {
	return "grub" + images.ArchitectureOf(architecture).EFI + ".efi"
}

// MokManager returns the name under which shim looks for MokManager in its own directory.
func MokManager(architecture string) string {
	return "mm" + images.ArchitectureOf(architecture).EFI + ".efi"
}

// LoaderCopy returns the files, by path, with which the firmware starts a loader through the path entry. A shim takes
// that path, so the firmware's boot options are the same with and without one.
func LoaderCopy(architecture, entry string, loader []byte, shim *uki.Shim) map[string][]byte {
	if shim == nil {
		return map[string][]byte{entry: loader}
	}
	dir := path.Dir(entry) + "/"
	return map[string][]byte{
		entry: shim.Program, dir + SecondStage(architecture): loader, dir + MokManager(architecture): shim.MokManager,
	}
}

// LoaderFiles returns a copy of a loader for each entry, and the certificate for a shim.
func LoaderFiles(architecture string, loader []byte, shim *uki.Shim, entries ...string) (files []File) {
	for _, entry := range entries {
		content := LoaderCopy(architecture, entry, loader, shim)
		for _, name := range slices.Sorted(maps.Keys(content)) {
			files = append(files, File{name, bytes.NewReader(content[name])})
		}
	}
	if shim != nil {
		files = append(files, File{Certificate, bytes.NewReader(shim.Certificate)})
	}
	return files
}

// MediumFiles returns the files of a removable medium that boots a UKI. The loader is used only if it carries a shim.
// The UKI is in EFI/BOOT in either case, by which the initrd recognizes a medium.
func MediumFiles(architecture string, loader []byte, image io.Reader) []File {
	shim := uki.ShimOf(loader)
	if shim == nil {
		return []File{{FallbackLoader(architecture), image}}
	}
	const name = "EFI/BOOT/roost.efi"
	return append(LoaderFiles(architecture, loader, shim, FallbackLoader(architecture)),
		File{LoaderConf, strings.NewReader(Config)},
		File{"loader/entries/roost.conf", strings.NewReader("title Roost\nefi /" + name + "\n")},
		File{name, image})
}
