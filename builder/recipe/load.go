package recipe

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"roost/images/charset"
	"roost/images/spelling"
	"roost/images/userfile"
	"roost/images/yamlerror"
)

// Shipped is the prefix of the names of recipes that ship with the roost command.
const Shipped = "roost:"

// Limits of one recipe. They catch mistakes and are far above normal use.
const (
	maxDepth       = 32
	maxFiles       = 256
	maxSource      = 64 << 20 // bytes of one source file
	maxSourceTotal = 256 << 20
	maxSourceCount = 20000
)

// Loader reads recipes.
type Loader struct {
	FS      fs.FS // resolves recipe names; nil means the host's file system
	Shipped fs.FS // resolves names with the prefix "roost:"; may be nil

	// SkipOptional selects the optionalIncludes to ignore, as a lock does that was written before they were listed. It
	// may be nil.
	SkipOptional func(file string) bool
}

// Load reads the recipe in the file name and everything it includes. Errors in them are returned as an [ErrorList]. A
// shipped recipe is also found by its bare name ("edge" for "roost:edge.yaml") if no file has that name.
func (l Loader) Load(name string) (*Recipe, error) {
	if !strings.HasPrefix(name, Shipped) {
		name = path.Clean(filepath.ToSlash(name))
	}
	name = l.find(name)
	if _, err := l.Text(name); err != nil && !userfile.IsOverLimit(err) { // the walk reports that with a remedy
		return nil, err
	}
	var errs ErrorList
	w := &walk{loader: l, top: name, errs: &errs, seen: map[string]int{}}
	w.recipe.source = name
	w.file(name, Position{}, nil)
	if len(errs) == 0 {
		w.recipe.finish()
		w.recipe.validate(&decoder{file: name, errs: &errs}, Position{name, 1, 1}, w.updateAt)
	}
	if len(errs) > 0 {
		w.sort(errs)
		return nil, errs
	}
	return &w.recipe, nil
}

// walk is the state of one Load.
type walk struct {
	loader   Loader
	top      string
	errs     *ErrorList
	seen     map[string]int // read order by file name
	updateAt Position
	recipe   Recipe
	bytes    int64 // total size of source files
	count    int

	suites, architecture *platformPart // the files that selected them; may be nil
}

// file merges the files that name includes, then name itself. from is the include entry, and chain lists the including
// files.
func (w *walk) file(name string, from Position, chain []string) {
	d := &decoder{file: name, errs: w.errs}
	if i := slices.Index(chain, name); i >= 0 {
		d.reportAt(from, "include cycle: "+strings.Join(append(slices.Clone(chain[i:]), name), " → "),
			"delete one of these includes")
		return
	}
	if _, done := w.seen[name]; done {
		return
	}
	if len(chain) >= maxDepth || len(w.seen) >= maxFiles {
		d.reportAt(from, fmt.Sprintf("more than %d recipe files, or more than %d nested includes", maxFiles, maxDepth),
			"include fewer files")
		return
	}
	w.seen[name] = len(w.seen)
	data, err := w.loader.read(name)
	if userfile.IsOverLimit(err) {
		d.reportTooLarge()
		return
	}
	if err != nil || data == nil {
		w.missing(d, name, from, err)
		return
	}
	top := d.document(data)
	if top == nil {
		return
	}
	if s := yamlerror.Ignored(charset.Decode(data)); s != nil {
		w.recipe.warnings = append(w.recipe.warnings, Error{Position{name, s.Line, 1}, s.Problem, s.Hint})
	}
	var p part
	d.read(top, &p)
	for _, inc := range p.includes {
		w.file(resolvePath(name, inc.name), inc.at, append(slices.Clip(chain), name))
	}
	for _, s := range p.sources {
		p.Files = append(p.Files, w.source(d, name, s)...)
	}
	for i := range p.Archives {
		w.archive(d, name, &p.Archives[i])
	}
	for i := range p.Packages {
		w.deb(d, name, &p.Packages[i])
	}
	for i := range p.Programs {
		w.program(d, name, &p.Programs[i])
	}
	for i := range p.Containers {
		w.container(d, name, &p.Containers[i])
	}
	if p.Update.RollbackFloor != "" {
		w.updateAt = p.updateAt
	}
	w.checkPlatform(d, &p, platformPart{name, from, chain})
	w.recipe.merge(&p, w.relative(name))
	for _, inc := range p.optionalIncludes {
		if file := resolvePath(name, inc.name); w.loader.SkipOptional == nil || !w.loader.SkipOptional(file) {
			w.recipe.optional = append(w.recipe.optional, file)
			w.file(file, inc.at, append(slices.Clip(chain), name))
		}
	}
}

// missing reports an include that cannot be read, and suggests a file with a similar name.
func (w *walk) missing(d *decoder, name string, from Position, err error) {
	if err == nil {
		d.reportAt(from, fmt.Sprintf("cannot include %s: it is a directory", name), "name a file in it")
		return
	}
	fix := "paths are relative to the including file"
	if fsys, file, e := w.loader.locate(name); e == nil {
		entries, _ := fs.ReadDir(fsys, path.Dir(file)) // only for a better message
		var names []string
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		if s := spelling.Nearest(path.Base(file), names); s != "" {
			fix = fmt.Sprintf("did you mean %q?", s)
		}
	}
	if part := path.Join(path.Base(path.Dir(name)), path.Base(name)); w.loader.ships(part) {
		fix = fmt.Sprintf("the shipped part is %q", Shipped+part)
	}
	d.reportAt(from, fmt.Sprintf("cannot include %s: %v", name, plainCause(err)), fix)
}

// program makes the directory of p relative to the top recipe.
func (w *walk) program(d *decoder, name string, p *Program) {
	switch {
	case p.Directory == "":
	case strings.HasPrefix(name, Shipped):
		d.reportAt(p.At, "a shipped recipe cannot take a program from a directory", "delete directory")
	case !path.IsAbs(p.Directory):
		p.Directory = w.relative(resolvePath(name, p.Directory))
	}
}

// container makes the location of c relative to the top recipe, and reads its signing key.
func (w *walk) container(d *decoder, name string, c *Container) {
	if kind, location, ok := strings.Cut(c.From, ":"); ok && kind != "docker" {
		dir, tag, tagged := strings.Cut(location, ":")
		if strings.HasPrefix(name, Shipped) {
			d.reportAt(c.At, "a shipped recipe cannot take an image from a directory", "write docker://HOST/NAME:TAG")
			return
		}
		if !path.IsAbs(dir) {
			dir = w.relative(resolvePath(name, dir))
		}
		c.From = kind + ":" + dir
		if tagged {
			c.From += ":" + tag
		}
	}
	if c.key == "" {
		return
	}
	key, err := w.loader.read(resolvePath(name, c.key))
	if err == nil && key == nil {
		err = errors.New("it is a directory")
	}
	if err != nil {
		d.reportAt(c.At, fmt.Sprintf("cannot read key %s: %v", c.key, plainCause(err)),
			"paths are relative to the recipe file")
		return
	}
	c.SignedBy = key
}

// relative returns a file name relative to the top recipe's directory.
func (w *walk) relative(name string) string { return relativeTo(w.top, name) }

func relativeTo(top, name string) string {
	if strings.HasPrefix(name, Shipped) {
		if top, ok := strings.CutPrefix(top, Shipped); ok {
			if rel, err := filepath.Rel(path.Dir(top), name[len(Shipped):]); err == nil {
				return rel
			}
		}
		return name
	}
	if rel, err := filepath.Rel(path.Dir(top), name); err == nil {
		return rel
	}
	return name
}

// resolvePath resolves a path that is written in the recipe file name.
func resolvePath(name, written string) string {
	if strings.HasPrefix(written, Shipped) {
		return Shipped + path.Clean(written[len(Shipped):])
	}
	if in, ok := strings.CutPrefix(name, Shipped); ok {
		return Shipped + path.Join(path.Dir(in), written)
	}
	if path.IsAbs(written) {
		return path.Clean(written)
	}
	return path.Join(path.Dir(name), written)
}

// sort puts errors in reading order: by file, then by position.
func (w *walk) sort(errs ErrorList) {
	slices.SortStableFunc(errs, func(a, b Error) int {
		return cmp.Or(cmp.Compare(w.seen[a.At.File], w.seen[b.At.File]), cmp.Compare(a.At.Line, b.At.Line),
			cmp.Compare(a.At.Column, b.At.Column))
	})
}

// locate finds the file system and the path in it that a name refers to.
func (l Loader) locate(name string) (fs.FS, string, error) {
	if in, ok := strings.CutPrefix(name, Shipped); ok {
		if l.Shipped == nil || !fs.ValidPath(in) {
			return nil, "", fs.ErrNotExist
		}
		return l.Shipped, in, nil
	}
	if l.FS != nil {
		if !fs.ValidPath(name) {
			return nil, "", errors.New("the path leaves the directory")
		}
		return l.FS, name, nil
	}
	abs, err := filepath.Abs(name)
	if err != nil {
		return nil, "", err
	}
	return os.DirFS("/"), cmp.Or(strings.TrimPrefix(filepath.ToSlash(abs), "/"), "."), nil
}

// read returns the content of a recipe file; nil without error means it is a directory.
func (l Loader) read(name string) ([]byte, error) {
	fsys, file, err := l.locate(name)
	if err != nil {
		return nil, err
	}
	info, err := fs.Stat(fsys, file)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return nil, nil
	}
	data, err := userfile.ReadFS(fsys, file)
	if data == nil {
		data = []byte{}
	}
	return data, err
}

// plainCause strips the path from a path error, because the enclosing message has the path as the user wrote it.
func plainCause(err error) error {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		return pathErr.Err
	}
	return err
}
