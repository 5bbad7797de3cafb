package pack

import (
	"context"
	"maps"
	"slices"
	"strings"

	"roost/builder/firmware"
	"roost/builder/tree"
)

// packFirmware packs the firmware of the initrd's modules. It is an archive of its own, so that it adds nothing to
// the delta for a new kernel.
func packFirmware(ctx context.Context, s stages, in Input, modules *moduleSet) (File, error) {
	selection, err := firmware.Select(in.Store, in.Tree, in.Kernel.Version, in.FirmwareFiles)
	if err != nil {
		return File{}, err
	}
	maps.DeleteFunc(selection.Index, func(module string, _ []string) bool { return !modules.chosen[module] })
	files, _ := selection.Files(in.Tree) // assembly has reported the missing ones
	return packArchive(ctx, s, "initrd firmware", keyOf("firmware archive 1", keyOfFiles(files)), func(a *cpio) error {
		for _, e := range files {
			content, err := in.Store.ReadFile(e.Blob)
			if err != nil {
				return err
			}
			if err := a.file(strings.TrimPrefix(e.Path, "/usr/"), 0o644, content); err != nil {
				return err
			}
		}
		return nil
	})
}

// addMicrocode adds CPU microcode to the initrd's first archive, where the kernel looks before it can decompress. A
// .ucode section of the UKI would not reach the machines that load the kernel and the initrd with iPXE.
func addMicrocode(a *cpio, in Input) error {
	bundles, err := firmware.Bundle(in.Store, in.Microcode)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(bundles)) {
		if err := a.alignedFile(name, bundles[name]); err != nil {
			return err
		}
	}
	return nil
}

func keyOfFiles(files []tree.Entry) string {
	var inputs []string
	for _, e := range files {
		inputs = append(inputs, e.Path, string(e.Blob))
	}
	return keyOf(inputs...)
}
