package assemble

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images/spelling"
)

// Program is a compiled program to put into the image.
type Program struct {
	Target string   // path in the image
	Path   string   // file on the host
	Mode   uint32   // 0755 when zero
	Links  []string // symbolic links to it
}

// edit applies everything in the recipe except packages, in an order in which later steps can refer to earlier ones.
// Identity and secrets are removed from the packages' files first, so that files that the recipe adds are kept.
func (a *assembly) edit(t tree.Tree) (tree.Tree, error) {
	r := a.Recipe
	d := t.Remove(func(p string) bool { return !recipe.Decide(r.Remove, p, true) }).Draft()
	if err := a.addAccounts(d); err != nil {
		return tree.Tree{}, err
	}
	if err := a.sortHorizonManifest(d); err != nil {
		return tree.Tree{}, err
	}
	for _, m := range r.Moves {
		if err := move(d, m); err != nil {
			return tree.Tree{}, fmt.Errorf("%scannot move %s to %s: %w", where(m.At), m.From, m.To, err)
		}
	}
	if err := scrub(d, r.Moves); err != nil {
		return tree.Tree{}, err
	}
	if err := a.writeIssue(d); err != nil {
		return tree.Tree{}, err
	}
	for _, e := range r.Edits {
		if err := a.editText(d, e); err != nil {
			return tree.Tree{}, fmt.Errorf("%scannot edit %s: %w", where(e.At), e.Path, err)
		}
	}
	for _, p := range a.programs {
		if err := a.addProgram(d, p); err != nil {
			return tree.Tree{}, fmt.Errorf("cannot add program %s: %w", p.Target, err)
		}
	}
	for _, u := range r.Units.Define {
		if err := a.write(d, vendorUnits+"/"+u.Name, 0o644, []byte(u.Content)); err != nil {
			return tree.Tree{}, err
		}
	}
	for _, list := range [][]recipe.File{r.Files, a.Files} {
		for _, f := range list {
			if err := a.addFile(d, f); err != nil {
				return tree.Tree{}, fmt.Errorf("%scannot add %s: %w", where(f.At), f.Path, err)
			}
		}
	}
	if err := a.addSysusers(d); err != nil {
		return tree.Tree{}, err
	}
	if err := a.addState(d); err != nil {
		return tree.Tree{}, err
	}
	if err := a.setUnits(d); err != nil {
		return tree.Tree{}, err
	}
	if err := a.setSysctl(d); err != nil {
		return tree.Tree{}, err
	}
	if err := a.identify(d); err != nil {
		return tree.Tree{}, err
	}
	return d.Tree()
}

func (a *assembly) addProgram(d *tree.Draft, p Program) error {
	f, err := os.Open(p.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	blob := a.digests[p.Path]
	size := info.Size()
	if blob == "" || !a.Store.Has(blob, size) {
		blob, size, err = a.Store.Put(f)
		if err != nil {
			return err
		}
	}
	if err := d.Put(tree.Entry{Path: p.Target, Type: tree.File, Mode: cmp.Or(p.Mode, 0o755), Blob: blob,
		Size: size}); err != nil {
		return err
	}
	for _, link := range p.Links {
		target := p.Target
		if path.Dir(link) == path.Dir(target) {
			target = path.Base(target)
		}
		if err := putLink(d, link, target); err != nil {
			return err
		}
	}
	return nil
}

func move(d *tree.Draft, m recipe.Move) error {
	if _, ok := d.Lookup(m.From); !ok {
		return errors.New("no package created it")
	}
	if _, ok := d.Lookup(m.To); ok {
		return errors.New("the destination already exists")
	}
	return d.Move(m.From, m.To)
}

// editText edits a package's file. It removes the file's Python bytecode, which would be stale and cannot be
// rewritten.
func (a *assembly) editText(d *tree.Draft, change recipe.Edit) error {
	e, ok := d.Lookup(change.Path)
	if !ok || e.Type != tree.File {
		return errors.New("it is not a file in the image")
	}
	text, err := a.text(d, change.Path)
	if err != nil {
		return err
	}
	if n := strings.Count(string(text), change.Old); n == 0 && change.Optional {
		return nil
	} else if n != 1 {
		return fmt.Errorf("%q occurs %d times, want once; check the file in this version of the package",
			change.Old, n)
	}
	text = []byte(strings.Replace(string(text), change.Old, change.New, 1))
	e.Blob, err = a.Store.PutBytes(text)
	if err != nil {
		return err
	}
	e.Size = int64(len(text))
	if stem, ok := strings.CutSuffix(path.Base(change.Path), ".py"); ok {
		for _, p := range d.Paths() {
			if path.Dir(p) == path.Dir(change.Path)+"/__pycache__" && strings.HasPrefix(path.Base(p), stem+".") {
				d.Remove(p)
			}
		}
	}
	return d.Put(e)
}

// addState writes the tmpfiles.d(5) lines that create the recipe's state directories. The file name sorts before those
// of packages, so the recipe takes precedence.
func (a *assembly) addState(d *tree.Draft) error {
	if len(a.Recipe.State) == 0 {
		return nil
	}
	var b strings.Builder
	b.WriteString("# Directories in which components keep their state. Made by the image builder.\n")
	for _, s := range a.Recipe.State {
		uid, err := a.lookupID(d, "/etc/passwd", s.Owner)
		if err != nil {
			return fmt.Errorf("%scannot declare state %s: %w", where(s.At), s.Path, err)
		}
		gid, err := a.lookupID(d, "/etc/group", s.Group)
		if err != nil {
			return fmt.Errorf("%scannot declare state %s: %w", where(s.At), s.Path, err)
		}
		if s.Seed != "" {
			if e, ok := d.Lookup(s.Seed); !ok || e.Type != tree.Directory {
				return fmt.Errorf("%scannot declare state %s: its seed %s is not a directory in the image",
					where(s.At), s.Path, s.Seed)
			}
			fmt.Fprintf(&b, "C %s - - - - %s\n", tmpfilesPath(s.Path), tmpfilesPath(s.Seed))
			fmt.Fprintf(&b, "z %s %04o %d %d - -\n", tmpfilesPath(s.Path), s.Mode, uid, gid)
			continue
		}
		fmt.Fprintf(&b, "d %s %04o %d %d - -\n", tmpfilesPath(s.Path), s.Mode, uid, gid)
	}
	return a.write(d, "/usr/lib/tmpfiles.d/00-roost-state.conf", 0o644, []byte(b.String()))
}

// lookupID returns the ID of a user or group that is given by name or number; "" means root.
func (a *assembly) lookupID(d *tree.Draft, file, name string) (uint32, error) {
	if name == "" || name == "root" {
		return 0, nil
	}
	if n, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(n), nil
	}
	text, err := a.text(d, file)
	if err != nil {
		return 0, err
	}
	accounts, err := parseAccounts(text)
	if err != nil {
		return 0, err
	}
	var names []string
	for _, x := range accounts {
		if x.name == name {
			return x.id, nil
		}
		names = append(names, x.name)
	}
	if near := spelling.Nearest(name, names); near != "" {
		return 0, fmt.Errorf("the image has no %s in %s: did you mean %q?", name, file, near)
	}
	return 0, fmt.Errorf("the image has no %s in %s", name, file)
}

func (a *assembly) setUnits(d *tree.Draft) error {
	for _, unit := range a.Recipe.Units.Disable {
		if err := a.disable(d, unit, map[string]bool{}); err != nil {
			return err
		}
	}
	for _, unit := range a.Recipe.Units.Enable {
		if err := a.enable(d, unit, map[string]bool{}); err != nil {
			return err
		}
	}
	for _, unit := range a.Recipe.Units.Mask {
		if err := mask(d, unit); err != nil {
			return err
		}
	}
	return nil
}

func (a *assembly) setSysctl(d *tree.Draft) error {
	if len(a.Recipe.Sysctl) == 0 {
		return nil
	}
	var b strings.Builder
	for _, s := range a.Recipe.Sysctl {
		fmt.Fprintf(&b, "%s = %s\n", s.Key, s.Value)
	}
	return a.write(d, "/usr/lib/sysctl.d/60-roost.conf", 0o644, []byte(b.String()))
}

// identify writes the image's identity to os-release(5). It keeps the distribution's values that ours do not replace.
func (a *assembly) identify(d *tree.Draft) error {
	r := a.Recipe
	text, err := a.text(d, "/usr/lib/os-release")
	if err != nil {
		return err
	}
	ours := [][2]string{
		{"ID", "roost"}, {"ID_LIKE", r.Distribution().Like}, {"NAME", "Roost"},
		{"PRETTY_NAME", fmt.Sprintf("Roost %s %s", r.Name, r.Version)},
		{"IMAGE_ID", "roost-" + r.Name}, {"IMAGE_VERSION", string(r.Version)}, {"VERSION_ID", string(r.Version)},
		{"VERSION", string(r.Version)},
	}
	var b strings.Builder
	for _, v := range ours {
		fmt.Fprintf(&b, "%s=%s\n", v[0], quote(v[1]))
	}
	for line := range strings.Lines(string(text)) {
		key, _, ok := strings.Cut(line, "=")
		// keep the base distribution's version, but not its name
		known := key == "DEBIAN_VERSION_FULL" || strings.HasSuffix(key, "_URL") || key == "VERSION_CODENAME"
		if ok && known {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	if err := a.write(d, "/usr/lib/os-release", 0o644, []byte(b.String())); err != nil {
		return err
	}
	return putLink(d, "/etc/os-release", "../usr/lib/os-release")
}

// writeIssue writes the pre-login banners.
func (a *assembly) writeIssue(d *tree.Draft) error {
	r := a.Recipe
	if err := a.write(d, "/etc/issue", 0o644,
		[]byte(fmt.Sprintf("Roost %s %s \\n \\l\n\n", r.Name, r.Version))); err != nil {
		return err
	}
	return a.write(d, "/etc/issue.net", 0o644, []byte(fmt.Sprintf("Roost %s %s\n", r.Name, r.Version)))
}

// quote quotes an os-release value.
func quote(s string) string {
	if s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789.-_") == "" {
		return s
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(s) + `"`
}
