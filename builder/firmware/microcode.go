package firmware

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"

	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
)

const intelDir, amdDir = Dir + "/intel-ucode", Dir + "/amd-ucode"

// isMicrocode reports whether p is the path of CPU microcode, and not of a signature or a README next to it.
func isMicrocode(p string) bool {
	return recipe.Match(intelDir+"/??-??-??*", p) || recipe.Match(amdDir+"/*.bin", p)
}

// SplitMicrocode returns t without CPU microcode, which the kernel loads only from the initrd, and the microcode files
// that the rules keep.
func SplitMicrocode(t tree.Tree, rules []recipe.Rule) (rest tree.Tree, files []tree.Entry) {
	for _, e := range t.Under(Dir) {
		if isMicrocode(e.Path) && recipe.Decide(rules, nameOf(e.Path), true) {
			files = appendResolved(files, t, e.Path)
		}
	}
	return t.Remove(isMicrocode), files
}

// Bundle concatenates microcode files by vendor, and returns the results by their paths in the initrd (Linux:
// Documentation/arch/x86/microcode.rst). Intel repeats an update in the file of each CPU that it applies to. The
// bundle has it once, which saves a third of the size.
func Bundle(store *tree.Store, files []tree.Entry) (map[string][]byte, error) {
	const intel, amd = "kernel/x86/microcode/GenuineIntel.bin", "kernel/x86/microcode/AuthenticAMD.bin"
	bundles := map[string][]byte{}
	seen := map[images.Digest]bool{}
	for _, e := range files {
		content, err := store.ReadFile(e.Blob)
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", e.Path, err)
		}
		if path.Dir(e.Path) == amdDir {
			bundles[amd] = append(bundles[amd], content...)
			continue
		}
		updates, err := intelUpdates(content)
		if err != nil {
			return nil, fmt.Errorf("cannot use the microcode %s: %w; drop it in kernel.firmwareFiles", e.Path, err)
		}
		for _, update := range updates {
			if digest := images.DigestOf(update); !seen[digest] {
				seen[digest] = true
				bundles[intel] = append(bundles[intel], update...)
			}
		}
	}
	return bundles, nil
}

// intelUpdates splits a file into its updates (Intel SDM, volume 3A, "Microcode Update Facilities"). It verifies them,
// because the kernel silently ignores the entire bundle if one is damaged.
func intelUpdates(b []byte) (updates [][]byte, err error) {
	const header = 48
	word := func(at int64) uint32 { return binary.LittleEndian.Uint32(b[at:]) }
	for len(b) > 0 {
		if len(b) < header || word(0) != 1 || word(20) != 1 {
			return nil, errors.New("an update has an unknown header")
		}
		data := int64(word(28))
		total := int64(word(32))
		if data == 0 {
			data = 2000
			total = 2048
		}
		if total < header+data || total > int64(len(b)) || total%4 != 0 {
			return nil, errors.New("an update has a wrong size")
		}
		var sum uint32
		for at := int64(0); at < total; at += 4 {
			sum += word(at)
		}
		if sum != 0 {
			return nil, errors.New("an update has a wrong checksum")
		}
		updates = append(updates, b[:total])
		b = b[total:]
	}
	return updates, nil
}
