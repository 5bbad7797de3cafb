package media

import (
	"fmt"
	"io"
	"os"

	"roost/images/disk"
	"roost/images/disk/esp"
	"roost/images/disk/medium"
)

// biosNotice is a boot sector that prints why the machine cannot boot. A BIOS loads it to address 0x7c00.
const biosNotice = "\xfc\x31\xc0\x8e\xd8\xbe\x1a\x7c" + // cld; xor ax,ax; mov ds,ax; mov si,text
	"\xac\x84\xc0\x74\x09" + // next: lodsb; test al,al; jz halt
	"\xb4\x0e\xbb\x07\x00\xcd\x10\xeb\xf2" + // mov ah,0x0e; mov bx,7; int 0x10; jmp next
	"\xfb\xf4\xeb\xfc" + // halt: sti; hlt; jmp halt
	"\r\nRoost needs UEFI, but this machine started in legacy BIOS mode.\r\n" +
	"Select UEFI in the settings of the firmware or the VM, and boot again.\r\n\x00"

// WriteInstaller truncates f and writes an image for package medium, which boots by UEFI from an optical drive or,
// copied verbatim, from a USB stick. archive is the release as an OCI archive, and h has its blobs and memory need.
// Of the contents of p, it reads only the UKI and the loader.
func WriteInstaller(f *os.File, p Parts, archive Part, h medium.Header) error {
	if err := writeInstaller(f, p, archive, h); err != nil {
		return fmt.Errorf("cannot create ISO image: %w", err)
	}
	return nil
}

func writeInstaller(f *os.File, p Parts, archive Part, h medium.Header) error {
	if archive.Size > isoMaxFile {
		return fmt.Errorf("the compressed release has %d MiB, but ISO 9660 limits a file to 4 GiB; "+
			"install a smaller recipe, or boot from the network", archive.Size>>20)
	}
	i := newISO(p.Name+"_"+string(p.Version), p.RootHash, p.Created, p.mediumSize())
	i.architecture = p.Architecture
	i.bios = p.Architecture != "arm64"
	// Rufus would unpack a file EFI*.IMG, and offer its ISO mode. Without one, it writes the image verbatim.
	i.files[0].name = isoBoot
	i.files = append(i.files,
		isoFile{isoArchive, "iso-release", disk.State, guidOf("iso release " + i.seed), archive.Size},
		isoFile{isoSettings, "iso-settings", disk.State, guidOf("iso settings " + i.seed), medium.SettingsSize})
	at, err := i.write(f, esp.MediumFiles(p.Architecture, p.Loader, p.UKI.Content))
	if err != nil {
		return err
	}
	if err := copySparse(f, at[isoArchive], archive); err != nil {
		return fmt.Errorf("cannot fill %s: %w", isoArchive, err)
	}
	if i.bios {
		if _, err := f.WriteAt([]byte(biosNotice), 0); err != nil {
			return err
		}
	}
	h.Release = p.Name + " " + string(p.Version)
	h.RootHash = p.RootHash
	h.Expanded = p.Root.Size + p.Verity.Size
	h.ESP = medium.Extent{Offset: at[isoBoot], Size: i.files[0].size}
	h.Archive = medium.Extent{Offset: at[isoArchive], Size: archive.Size}
	h.SettingsOffset = at[isoSettings]
	h.Size, err = f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if err := medium.Finish(f, h); err != nil {
		return err
	}
	return f.Sync()
}
