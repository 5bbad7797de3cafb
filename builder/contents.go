package builder

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"text/tabwriter"

	"roost/builder/assemble"
	"roost/builder/lock"
	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images"
	"roost/images/bytesize"
	"roost/images/depot"
)

// declared returns the components that the recipe declares, with the details that roostd needs.
func declared(r *recipe.Recipe, l *lock.Lock) []images.Component {
	var list []images.Component
	for _, c := range r.Components {
		list = append(list, describeLayer(r, l, c.Layer, c.Name, c.Of))
	}
	// The other files share one entry. With the name of its file, it could pass for a component such as ceph.
	other := images.Component{Name: "recipe"}
	for _, s := range r.State {
		if !slices.ContainsFunc(r.Components, func(c recipe.Component) bool { return c.Layer == r.LayerOf(s.At) }) {
			other.State = append(other.State, images.StateDir{Path: s.Path, Rollback: s.Rollback})
		}
	}
	if len(other.State) > 0 {
		list = append(list, other)
	}
	return list
}

// describeLayer collects the declarations of one recipe file.
func describeLayer(r *recipe.Recipe, l *lock.Lock, layer, name, of string) images.Component {
	c := images.Component{Name: name}
	for p := range l.Packages() {
		if p.Name == of {
			c.Version = string(p.Version)
		}
	}
	for _, p := range r.Programs {
		if r.LayerOf(p.At) != layer {
			continue
		}
		version := programVersion(p, l)
		c.Programs = append(c.Programs, strings.TrimSpace(p.Name+" "+version))
		if p.Name == of {
			c.Version = version
		}
	}
	for _, x := range r.Containers {
		if r.LayerOf(x.At) == layer {
			c.Containers = append(c.Containers, x.Name)
		}
	}
	for _, s := range r.State {
		if r.LayerOf(s.At) == layer {
			c.State = append(c.State, images.StateDir{Path: s.Path, Rollback: s.Rollback})
		}
	}
	for _, p := range r.Ports {
		if r.LayerOf(p.At) == layer {
			c.Ports = append(c.Ports, describePort(p))
		}
	}
	return c
}

func describePort(p recipe.Port) images.Port {
	return images.Port{Number: p.Number, Last: p.Last, Protocol: p.Protocol, Unit: p.Unit, Local: p.Local, From: p.From}
}

// portsFile lists the ports of all recipe files, including those that declare no component.
func portsFile(r *recipe.Recipe) []byte {
	var list []images.Port
	for _, p := range r.Ports {
		list = append(list, describePort(p))
	}
	b, _ := json.Marshal(list) // plain structs always marshal
	return append(b, '\n')
}

// programVersion returns the version of a program's first module. A program built from local sources has none.
func programVersion(p recipe.Program, l *lock.Lock) string {
	if len(p.Modules) == 0 {
		return ""
	}
	return strings.TrimPrefix(p.Modules[0].Version, "v")
}

// contentsOf describes the contents of the assembled image. A package belongs to the component of the first file that
// required it. The base and the kernel are separate components.
func contentsOf(r *recipe.Recipe, l *lock.Lock, image assemble.Result) *images.Contents {
	contents := &images.Contents{Schema: 1}
	if d := r.Distribution(); d.Experimental {
		contents.Experimental = d.Title
	}
	for _, u := range image.Units {
		if e, _ := image.Tree.Lookup("/etc/systemd/system/" + u); e.Target != "/dev/null" {
			// a masked unit is skipped even if another unit wants it
			contents.Units = append(contents.Units, u)
		}
	}
	image.Units = contents.Units
	files := map[string][]string{} // by package
	for _, p := range image.Packages {
		files[p.Name] = p.Files
	}
	named := map[string]recipe.Component{}
	for _, c := range r.Components {
		named[c.Layer] = c
	}
	for _, g := range l.Groups {
		name := strings.TrimSuffix(path.Base(g.Name), path.Ext(g.Name))
		if g.Name == lock.GroupBase {
			name = r.Base.Distribution
		}
		c := describeLayer(r, l, g.Name, cmp.Or(named[g.Name].Name, name), named[g.Name].Of)
		if g.Name == lock.GroupKernel {
			g.Packages = slices.Concat(g.Packages, l.Firmware)
		}
		c.Packages = len(g.Packages)
		var owned []string
		for _, p := range g.Packages {
			owned = append(owned, files[p.Name]...)
			if g.Name == lock.GroupKernel && p.Name == l.Kernel {
				c.Version = string(p.Version)
			}
		}
		measure(r, image, g.Name, owned, &c)
		contents.Components = append(contents.Components, c)
	}
	for _, layer := range withoutPackages(r, l) {
		c := describeLayer(r, l, layer, cmp.Or(named[layer].Name, strings.TrimSuffix(path.Base(layer),
			path.Ext(layer))), named[layer].Of)
		measure(r, image, layer, nil, &c)
		contents.Components = append(contents.Components, c)
	}
	contents.Setuid = setuid(image.Tree)
	return contents
}

// withoutPackages returns the recipe files that declare programs, state or a component but no packages.
func withoutPackages(r *recipe.Recipe, l *lock.Lock) (layers []string) {
	add := func(layer string) {
		grouped := slices.ContainsFunc(l.Groups, func(g lock.Group) bool { return g.Name == layer })
		if !grouped && !slices.Contains(layers, layer) {
			layers = append(layers, layer)
		}
	}
	for _, p := range r.Programs {
		add(r.LayerOf(p.At))
	}
	for _, c := range r.Components {
		add(c.Layer)
	}
	for _, s := range r.State {
		add(r.LayerOf(s.At))
	}
	return layers
}

// measure sums the sizes of a component's files, from its packages and its recipe file, and finds its units among
// them.
func measure(r *recipe.Recipe, image assemble.Result, layer string, owned []string, c *images.Component) {
	for _, p := range r.Programs {
		if r.LayerOf(p.At) == layer && p.Target != "" {
			owned = append(owned, p.Target)
		}
	}
	for _, x := range r.Containers {
		if r.LayerOf(x.At) == layer {
			owned = append(owned, x.File())
		}
	}
	for _, f := range r.Files {
		if r.LayerOf(f.At) == layer {
			owned = append(owned, f.Path)
		}
	}
	for _, u := range r.Units.Define {
		if r.LayerOf(u.At) == layer {
			owned = append(owned, "/usr/lib/systemd/system/"+u.Name)
		}
	}
	units := map[string]bool{}
	for _, file := range owned {
		if e, ok := image.Tree.Lookup(file); ok {
			c.Size += e.Size
		}
		units[path.Base(file)] = strings.Contains(file, "/systemd/system/")
	}
	for _, u := range image.Units {
		template := u
		if at := strings.Index(u, "@"); at >= 0 {
			template = u[:at+1] + path.Ext(u)
		}
		if units[u] || units[template] {
			c.Units = append(c.Units, u)
		}
	}
}

// setuid returns the files that are setuid or setgid, or have capabilities.
func setuid(t tree.Tree) (list []images.Setuid) {
	for _, e := range t.Entries() {
		capable := slices.ContainsFunc(e.Xattrs, func(x tree.Xattr) bool { return x.Name == "security.capability" })
		if e.Type == tree.File && (e.Mode&0o6000 != 0 || capable) {
			list = append(list, images.Setuid{Path: e.Path, Mode: fmt.Sprintf("%04o", e.Mode), Cap: capable})
		}
	}
	return list
}

// componentsFile returns the part of the contents that a running host needs.
func componentsFile(r *recipe.Recipe, l *lock.Lock) ([]byte, error) {
	b, err := json.MarshalIndent(declared(r, l), "", "  ")
	return append(b, '\n'), err
}

// ReadContents returns the contents attached to a release, or an empty value if there are none.
func ReadContents(ctx context.Context, r *depot.Release) (*images.Contents, error) {
	attachments, err := r.Attachments(ctx)
	if err != nil {
		return nil, err
	}
	c := &images.Contents{}
	if text := attachments[images.MediaTypeContents]; text != nil {
		if err := json.Unmarshal(text, c); err != nil {
			return nil, fmt.Errorf("cannot read the contents of the release: %w", err)
		}
	}
	return c, nil
}

// WriteContents prints tables of the components and their state directories, ports, units and privileged files.
func WriteContents(w io.Writer, c *images.Contents) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if c.Experimental != "" {
		fmt.Fprintf(t, "This image is built from %s, which is experimental.\n\n", c.Experimental)
	}
	fmt.Fprintln(t, "COMPONENT\tVERSION\tPACKAGES\tSIZE\tPROGRAMS AND CONTAINER IMAGES")
	for _, x := range c.Components {
		made := strings.Join(slices.Concat(x.Programs, x.Containers), ", ")
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\n", x.Name, cmp.Or(x.Version, "-"), x.Packages,
			bytesize.Decimal(x.Size), made)
	}
	fmt.Fprintln(t, "\nSTATE\tCOMPONENT\tON ROLLBACK")
	for _, x := range c.Components {
		for _, s := range x.State {
			fmt.Fprintf(t, "%s\t%s\t%s\n", s.Path, x.Name, s.Rollback)
		}
	}
	fmt.Fprintln(t, "\nPORT\tCOMPONENT\tUNIT")
	for _, x := range c.Components {
		for _, p := range x.Ports {
			where := ""
			if p.Local {
				where = " (loopback only)"
			} else if p.From != "" {
				where = " (from " + p.From + ")"
			}
			fmt.Fprintf(t, "%s\t%s\t%s%s\n", p, x.Name, p.Unit, where)
		}
	}
	fmt.Fprintln(t, "\nUNIT ENABLED\tCOMPONENT")
	owner := map[string]string{}
	for _, x := range c.Components {
		for _, u := range x.Units {
			owner[u] = x.Name
		}
	}
	for _, u := range c.Units {
		fmt.Fprintf(t, "%s\t%s\n", u, cmp.Or(owner[u], "-"))
	}
	fmt.Fprintln(t, "\nPRIVILEGED FILE\tMODE")
	for _, s := range c.Setuid {
		mode := s.Mode
		if s.Cap {
			mode += ", capabilities"
		}
		fmt.Fprintf(t, "%s\t%s\n", s.Path, mode)
	}
	return t.Flush()
}
