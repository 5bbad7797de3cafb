package lock

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"roost/images/bytesize"
)

// Change is one difference between two locks: a package, or another pin (a toolchain, a linked Go module or a
// container image). Old is nil for an added package and New for a removed one; the pins are empty in the same way.
type Change struct {
	Name           string
	Old, New       *Package
	OldPin, NewPin string
}

// Kind returns "added", "removed", "upgraded", "downgraded", "changed" for a pin, or "rebuilt" for the same version
// with another content.
func (c Change) Kind() string {
	switch {
	case c.OldPin != "" && c.NewPin != "":
		return "changed"
	case c.OldPin != "":
		return "removed"
	case c.NewPin != "":
		return "added"
	case c.Old == nil:
		return "added"
	case c.New == nil:
		return "removed"
	}
	switch c.New.Version.Compare(c.Old.Version) {
	case 1:
		return "upgraded"
	case -1:
		return "downgraded"
	}
	return "rebuilt"
}

// Diff returns the changes from old to next by name. Old may be nil: then everything is added.
func Diff(old, next *Lock) []Change {
	changes := map[string]*Change{}
	at := func(name string) *Change {
		if changes[name] == nil {
			changes[name] = &Change{Name: name}
		}
		return changes[name]
	}
	if old != nil {
		for _, p := range old.All() {
			at(p.Name).Old = &p
		}
	}
	for _, p := range next.All() {
		at(p.Name).New = &p
	}
	var list []Change
	for _, c := range changes {
		if c.Old == nil || c.New == nil || c.Old.SHA256 != c.New.SHA256 {
			list = append(list, *c)
		}
	}
	slices.SortFunc(list, func(a, b Change) int { return cmp.Compare(a.Name, b.Name) })
	return append(list, diffPins(pins(old, next), pins(next, old))...)
}

// pins returns the pins of a lock other than packages, by display name. If the other lock does not have a program, its
// modules are only counted, because there are hundreds and none of them changed.
func pins(l, other *Lock) map[string]string {
	all := map[string]string{}
	if l == nil {
		return all
	}
	if l.Emulator != nil {
		all["emulator"] = string(l.Emulator.Version)
	}
	for _, p := range l.Programs {
		all[p.Name+": toolchain"] = p.Toolchain
		if !has(other, p.Name) {
			if len(p.Modules) > 0 {
				all[p.Name+": Go modules"] = fmt.Sprint(len(p.Modules))
			}
			continue
		}
		for _, m := range p.Modules {
			if m.Require != "" {
				all[p.Name+": "+m.Path] = m.Version
			}
		}
	}
	for _, c := range l.Containers {
		all[c.Name] = string(c.Digest)
	}
	return all
}

func has(l *Lock, program string) bool {
	if l == nil {
		return false
	}
	_, ok := l.Program(program)
	return ok
}

func diffPins(old, next map[string]string) (list []Change) {
	names := maps.Clone(old)
	maps.Copy(names, next)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if old[name] != next[name] {
			list = append(list, Change{Name: name, OldPin: old[name], NewPin: next[name]})
		}
	}
	return list
}

// WriteDiff prints changes as a table with one package per line, and a summary.
func WriteDiff(w io.Writer, changes []Change) error {
	if len(changes) == 0 {
		_, err := fmt.Fprintln(w, "nothing changed")
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	count := map[string]int{}
	var download, installed int64
	for _, c := range changes {
		count[c.Kind()]++
		var versions string
		var delta, size int64
		switch {
		case c.OldPin+c.NewPin != "":
			versions = cmp.Or(c.OldPin, c.NewPin)
			if c.Kind() == "changed" {
				versions += " → " + c.NewPin
			}
			fmt.Fprintf(t, "%s\t%s\t%s\n", c.Kind(), c.Name, versions)
			continue
		case c.Old == nil:
			versions = string(c.New.Version)
			delta = c.New.Installed
			size = c.New.Size
		case c.New == nil:
			versions = string(c.Old.Version)
			delta = -c.Old.Installed
		default:
			versions = fmt.Sprintf("%s → %s", c.Old.Version, c.New.Version)
			delta = c.New.Installed - c.Old.Installed
			size = c.New.Size
		}
		download += size
		installed += delta
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", c.Kind(), c.Name, versions, signed(delta))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var sums []string
	for _, kind := range []string{"added", "removed", "upgraded", "downgraded", "rebuilt", "changed"} {
		if count[kind] > 0 {
			sums = append(sums, fmt.Sprintf("%d %s", count[kind], kind))
		}
	}
	_, err := fmt.Fprintf(w, "%s; %s to fetch, %s installed\n", strings.Join(sums, ", "), bytesize.Decimal(download),
		signed(installed))
	return err
}

func signed(n int64) string {
	switch {
	case n < 0:
		return bytesize.Decimal(n)
	case n > 0:
		return "+" + bytesize.Decimal(n)
	}
	return "±0"
}
