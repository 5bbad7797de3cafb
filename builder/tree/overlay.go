package tree

import (
	"fmt"
	"path"
	"slices"
)

// Conflict is a path whose entries differ in the two trees of a [Tree.Overlay].
type Conflict struct {
	Path         string
	Lower, Upper Entry
}

func (c Conflict) String() string {
	if c.Lower.Type != c.Upper.Type {
		return fmt.Sprintf("%s is a %v below and a %v above", c.Path, c.Lower.Type, c.Upper.Type)
	}
	return fmt.Sprintf("%s differs between two %v entries", c.Path, c.Lower.Type)
}

// Overlay returns t with the entries of upper on top, and the paths where upper replaced a different entry. Two
// directories do not conflict: as in dpkg, the lower one keeps its owner and mode, because packages list shared
// directories inconsistently. A directory in upper follows a symlink to a directory in t (merged /usr). A file in
// upper over a non-empty directory in t is an error.
func (t Tree) Overlay(upper Tree) (Tree, []Conflict, error) {
	d := t.Draft()
	conflicts, err := d.Overlay(upper)
	if err != nil {
		return Tree{}, nil, err
	}
	merged, err := d.Tree()
	return merged, conflicts, err
}

// Overlay puts the entries of upper on the draft; see [Tree.Overlay].
func (d *Draft) Overlay(upper Tree) ([]Conflict, error) {
	var conflicts []Conflict
	for _, e := range upper.entries {
		at, err := d.locate(e.Path)
		if err != nil {
			return nil, err
		}
		lower, ok := d.Lookup(at)
		if ok && e.Type == Directory && d.isDirectory(at) {
			continue
		}
		if ok && !lower.equalExceptPath(e) {
			conflicts = append(conflicts, Conflict{Path: at, Lower: lower, Upper: e})
		}
		if err := d.Put(e); err != nil {
			return nil, err
		}
	}
	return conflicts, nil
}

// locate resolves symlinks in the parent directories of p, but not a symlink at p itself.
func (d *Draft) locate(p string) (string, error) {
	if p == "/" {
		return p, nil
	}
	dir, _, err := d.Resolve(path.Dir(p))
	return path.Join(dir, path.Base(p)), err
}

// isDirectory reports whether p is a directory or a symlink to one.
func (d *Draft) isDirectory(p string) bool {
	at, exists, err := d.Resolve(p)
	e, _ := d.Lookup(at)
	return err == nil && exists && e.Type == Directory
}

// Changes compares t with next and returns the added or changed entries and the removed paths, sorted.
func (t Tree) Changes(next Tree) (changed []Entry, removed []string) {
	for _, e := range next.entries {
		if old, ok := t.Lookup(e.Path); !ok || !old.equalExceptPath(e) {
			changed = append(changed, e)
		}
	}
	for _, e := range t.entries {
		if _, ok := next.Lookup(e.Path); !ok {
			removed = append(removed, e.Path)
		}
	}
	slices.Sort(removed)
	return changed, removed
}

// Remove returns t without the entries for which drop returns true. The root and the parents of remaining entries are
// kept. Package recipe defines the rules that drop usually applies.
func (t Tree) Remove(drop func(path string) bool) Tree {
	kept := make([]Entry, 0, len(t.entries))
	needed := map[string]bool{}
	for _, e := range slices.Backward(t.entries) { // children come before their parents this way
		if e.Path != "/" && !needed[e.Path] && drop(e.Path) {
			continue
		}
		kept = append(kept, e)
		needed[path.Dir(e.Path)] = true
	}
	slices.Reverse(kept)
	return Tree{entries: kept}
}
