package assemble

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
)

// notInImage are directories that are mounted over at run time, so a recipe's files there would never be visible.
var notInImage = []string{"/var", "/run", "/tmp", "/dev", "/proc", "/sys", "/boot", "/efi"}

// where formats a recipe position as a message prefix. It returns "" for generated entries.
func where(at recipe.Position) string {
	if at.File == "" {
		return ""
	}
	return at.String() + ": "
}

// addFile puts a file of the recipe into the tree.
func (a *assembly) addFile(d *tree.Draft, f recipe.File) error {
	for _, dir := range notInImage {
		if below(f.Path, []string{dir}) {
			return fmt.Errorf(
				"%s belongs to the running host, not to the image; add a tmpfiles.d file that creates it at boot", dir)
		}
	}
	e, err := a.fileEntry(d, f)
	if err != nil {
		return err
	}
	return d.Put(e)
}

// fileEntry converts a file of the recipe to a tree entry. An existing directory keeps the attributes that the recipe
// does not set.
func (a *assembly) fileEntry(d *tree.Draft, f recipe.File) (tree.Entry, error) {
	e := tree.Entry{Path: f.Path, Mode: f.Mode & 0o7777}
	if f.Template {
		e.Path = images.TemplatesPath + f.Path
	}
	var err error
	e.UID, err = a.lookupID(d, "/etc/passwd", f.Owner)
	if err != nil {
		return e, err
	}
	e.GID, err = a.lookupID(d, "/etc/group", f.Group)
	if err != nil {
		return e, err
	}
	switch {
	case f.Directory:
		e.Type = tree.Directory
		return mergeDirectory(d, f, e)
	case f.Link != "":
		e.Type = tree.Symlink
		e.Mode = 0o777
		e.Target = f.Link
		return e, nil
	}
	e.Type = tree.File
	e.Size = int64(len(f.Content))
	e.Blob, err = a.Store.PutBytes(f.Content)
	return e, err
}

// mergeDirectory merges directory e with the tree's existing directory, which may be behind a symlink.
func mergeDirectory(d *tree.Draft, f recipe.File, e tree.Entry) (tree.Entry, error) {
	at, exists, err := d.Resolve(e.Path)
	if err != nil || !exists {
		return e, err
	}
	old, _ := d.Lookup(at)
	if old.Type != tree.Directory {
		return e, nil
	}
	if !f.KeepMode {
		old.Mode = e.Mode
	}
	if !f.KeepOwner {
		old.UID = e.UID
		old.GID = e.GID
	}
	return old, nil
}

// overriddenFiles warns about recipe files that the builder has overwritten in the finished tree. That is not an
// error, because an overlay copied from another system often contains one, such as an empty /etc/machine-id. Account
// files are exempt because they are merged with the recipe's users, and units because an upper layer may mask or
// disable them.
func (a *assembly) overriddenFiles(t tree.Tree) (warnings []string, err error) {
	d := t.Draft()
	accounts := []string{"/etc/passwd", "/etc/group", "/etc/shadow", "/etc/gshadow"}
	for _, f := range a.Recipe.Files {
		if slices.Contains(accounts, f.Path) || strings.HasPrefix(f.Path, localUnits+"/") {
			continue
		}
		want, err := a.fileEntry(d, f)
		if err != nil {
			return nil, fmt.Errorf("%s%s: %w", where(f.At), f.Path, err)
		}
		dir, _, err := t.Resolve(path.Dir(want.Path))
		if err != nil {
			return nil, fmt.Errorf("%s%s: %w", where(f.At), f.Path, err)
		}
		want.Path = path.Join(dir, path.Base(want.Path))
		got, ok := t.Lookup(want.Path)
		if ok && (got.Equal(want) || got.Type == tree.File && want.Type == tree.File && got.Size+want.Size == 0) {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s%s is overridden in the image: %s; delete the entry",
			where(f.At), f.Path, overrideReason(f.Path)))
	}
	return warnings, nil
}

// overrideReason returns why the builder overrides a file.
func overrideReason(name string) string {
	switch name {
	case "/etc/machine-id":
		return "each host generates its own at first boot"
	case "/usr/lib/os-release", "/etc/os-release":
		return "the build writes it, from the recipe's name and version"
	case "/usr/lib/sysctl.d/60-roost.conf":
		return `the build writes it, from "sysctl"`
	case "/usr/lib/tmpfiles.d/00-roost-state.conf":
		return `the build writes it, from "state"`
	}
	return "the build writes it"
}
