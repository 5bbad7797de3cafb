package recipe

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// source reads the source of a files entry: one file, or every file under a directory. It keeps the execute bit but no
// other permissions, which depend on the checkout.
func (w *walk) source(d *decoder, name string, s fileSource) []File {
	if s.source == "" {
		return []File{s.File}
	}
	fail := func(err error) []File {
		d.reportAt(s.At, fmt.Sprintf("cannot read source %q: %v", s.source, plainCause(err)),
			"paths are relative to the recipe file")
		return nil
	}
	fsys, root, err := w.loader.locate(resolvePath(name, s.source))
	if err != nil {
		return fail(err)
	}
	info, err := fs.Stat(fsys, root)
	if err != nil {
		return fail(err)
	}
	if !info.IsDir() && s.Path == "/" {
		return fail(errors.New("the source for / must be a directory"))
	}
	if !info.IsDir() {
		f, err := w.sourceFile(fsys, root, info, s.Path, s)
		if err != nil {
			return fail(err)
		}
		return []File{f}
	}
	var list []File
	reported := map[string]bool{} // by problem
	err = fs.WalkDir(fsys, root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		target := path.Join(s.Path, strings.TrimPrefix(strings.TrimPrefix(file, root), "/"))
		if target == "/" {
			return nil
		}
		if problem, fix := checkImagePath(target); problem != "" {
			if !reported[problem] {
				reported[problem] = true
				d.reportAt(
					s.At,
					fmt.Sprintf("source %q contains %s, but %s", s.source, target, problem),
					strings.Replace(fix, "write", "move it to", 1),
				)
			}
			return nil
		}
		f, err := w.sourceFile(fsys, file, info, target, s)
		if err != nil {
			return fmt.Errorf("%s: %w", file, plainCause(err))
		}
		list = append(list, f)
		return nil
	})
	if err != nil {
		return fail(err)
	}
	return list
}

// sourceFile reads one entry. Symbolic links below a source directory stay links.
func (w *walk) sourceFile(fsys fs.FS, file string, info fs.FileInfo, target string, s fileSource) (File, error) {
	f := s.File
	f.Path = target
	f.Content = nil
	w.count++
	if w.count > maxSourceCount {
		return f, fmt.Errorf("the recipe has more than %d source files", maxSourceCount)
	}
	switch kind := info.Mode().Type(); kind {
	case fs.ModeDir:
		f.Directory = true
		f.Mode = defaultMode(true)
		f.KeepMode = true
		f.KeepOwner = !s.owner
		return f, nil
	case fs.ModeSymlink:
		link, err := fs.ReadLink(fsys, file)
		f.Link = link
		f.Mode = 0
		return f, err
	case 0:
	default:
		return f, fmt.Errorf("it is not a file, directory or symbolic link")
	}
	w.bytes += info.Size()
	if info.Size() > maxSource || w.bytes > maxSourceTotal {
		return f, fmt.Errorf("it is too large: sources are limited to %s per file and %s in total", Size(maxSource),
			Size(maxSourceTotal))
	}
	if !s.mode {
		f.Mode = defaultMode(info.Mode()&0o111 != 0)
	}
	content, err := fs.ReadFile(fsys, file)
	f.Content = content
	return f, err
}
