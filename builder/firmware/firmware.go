// Package firmware selects the device firmware for a set of kernel modules, and bundles CPU microcode.
//
// A module declares its files in its .modinfo section, so an image and its initrd get the firmware of exactly the
// drivers that they have. The rules of a recipe add files that a driver does not declare, and drop unwanted ones.
//
// Rejected: installing the firmware packages. Most of their content is for drivers that the images do not have.
package firmware

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
)

// Dir is the directory of firmware in an image.
const Dir = "/usr/lib/firmware"

// Index maps the name of a module to the files that it declares. They are relative to Dir, and may have wildcards.
type Index map[string][]string

// IndexPath is the location of the index in an image. roostd reads it too, and its sandbox hides /usr/lib/modules.
const IndexPath = "/usr/lib/roost/modules.firmware"

// Encode returns sorted lines of the form "MODULE FILE".
func (x Index) Encode() (text []byte) {
	for _, module := range slices.Sorted(maps.Keys(x)) {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(x[module]))) {
			text = fmt.Appendln(text, module, name)
		}
	}
	return text
}

// Selection is the firmware that a set of modules needs.
type Selection struct {
	Kernel string // version as uname -r prints it
	Index  Index
	Rules  []recipe.Rule
}

// Select returns the selection for all modules in t.
func Select(store *tree.Store, t tree.Tree, kernel string, rules []recipe.Rule) (Selection, error) {
	s := Selection{Kernel: kernel, Index: Index{}, Rules: rules}
	e, ok := t.Lookup(IndexPath)
	if !ok {
		return s, nil
	}
	text, err := store.ReadFile(e.Blob)
	if err != nil {
		return s, fmt.Errorf("cannot read %s: %w", e.Path, err)
	}
	for line := range strings.Lines(string(text)) {
		module, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		s.Index[module] = append(s.Index[module], name)
	}
	return s, nil
}

// Files returns the selected files of t, sorted by path, and the declared files that t does not have. A symbolic link
// is returned as a file with the content of its target.
func (s Selection) Files(t tree.Tree) (files []tree.Entry, missing Index) {
	missing = Index{}
	for module, names := range s.Index {
		for _, name := range names {
			if !recipe.Decide(s.Rules, name, true) {
				continue
			}
			found := s.find(t, name)
			if len(found) == 0 {
				missing[module] = append(missing[module], name)
			}
			files = append(files, found...)
		}
	}
	for _, e := range t.Under(Dir) {
		if recipe.Decide(s.Rules, nameOf(e.Path), isMicrocode(e.Path)) {
			files = appendResolved(files, t, e.Path)
		}
	}
	slices.SortFunc(files, func(a, b tree.Entry) int { return strings.Compare(a.Path, b.Path) })
	return slices.CompactFunc(files, tree.Entry.Equal), missing
}

// find returns the files that the kernel would try for a name (Linux: drivers/base/firmware_loader/main.c).
func (s Selection) find(t tree.Tree, name string) (files []tree.Entry) {
	if strings.ContainsAny(name, "*?") {
		for _, e := range t.Under(Dir) {
			if recipe.Match(name, nameOf(e.Path)) && recipe.Decide(s.Rules, nameOf(e.Path), true) {
				files = appendResolved(files, t, e.Path)
			}
		}
		return files
	}
	for _, dir := range []string{"updates/" + s.Kernel, "updates", s.Kernel, ""} {
		for _, suffix := range []string{"", ".zst", ".xz"} {
			files = appendResolved(files, t, path.Join(Dir, dir, path.Clean("/"+name+suffix)))
		}
	}
	return files
}

// nameOf returns the name by which a driver requests the file at p.
func nameOf(p string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(p, Dir+"/"), ".zst"), ".xz")
}

// appendResolved appends the file that p leads to, if there is one, under the path p.
func appendResolved(files []tree.Entry, t tree.Tree, p string) []tree.Entry {
	target, _, err := t.Resolve(p)
	if e, ok := t.Lookup(target); err == nil && ok && e.Type == tree.File {
		e.Path = p
		return append(files, e)
	}
	return files
}
