package recipe

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/images"
)

// Component is a named part of the image, as users and roostd refer to it. It consists of everything in its recipe
// file.
type Component struct {
	Name  string   `json:"name"`
	Of    string   `json:"of,omitempty"` // the package or program whose version is the component's
	Layer string   `json:"layer"`        // its recipe file, as in Recipe.Layers
	At    Position `json:"-"`
}

// Program is a Go program built for the image from Roost's own sources, a directory, published modules, or source text
// in the recipe. Exactly one of Package, Commands and Main is set.
type Program struct {
	Name string `json:"name"`
	// Directory holds the Go module, relative to the recipe file. Empty means Roost's own module.
	Directory string   `json:"directory,omitempty"`
	Modules   []Module `json:"modules,omitempty"` // published modules to build from; excludes Directory
	Package   string   `json:"package"`           // "./appliance/roostd", or an import path with Modules
	// Commands are the import paths of commands to link into one binary. Each gets a symlink next to Target.
	Commands []string  `json:"commands,omitempty"`
	Main     string    `json:"main,omitempty"`   // source text of the main package
	Stamps   []Setting `json:"stamps,omitempty"` // string variables set by the linker: "import/path.name"
	Target   string    `json:"target"`           // path in the image; empty if only container images hold it
	At       Position  `json:"-"`

	Replaces []Package `json:"replaces,omitempty"` // packages that the image has no longer, and provides
}

// Locked returns the fields of p that its pins in a lock depend on, and whether it has pins. A program built from
// Roost's own sources or from a directory has none.
func (p *Program) Locked() (requirements Program, pinned bool) {
	return Program{Name: p.Name, Modules: p.Modules, Package: p.Package, Commands: p.Commands, Main: p.Main},
		len(p.Modules) > 0 || p.Main != ""
}

// RequirementsDigest returns the digest of the fields that the program's pins depend on.
func (p *Program) RequirementsDigest() images.Digest {
	requirements, _ := p.Locked()
	return digest(requirements)
}

// Links returns the paths of the symlinks for the program's commands.
func (p *Program) Links() (list []string) {
	if p.Target == "" {
		return nil
	}
	for _, c := range p.Commands {
		list = append(list, path.Join(path.Dir(p.Target), path.Base(c)))
	}
	return list
}

// Module is a published Go module that a program is built from. Its dependencies are selected by Go's rules and pinned
// in the lock.
type Module struct {
	Path    string `json:"path"`
	Version string `json:"version"`
	// Nested is the version to use for the modules that this module's go.mod replaces with local directories.
	Nested string   `json:"nested,omitempty"`
	At     Position `json:"-"`
}

// Container is an OCI image that is preloaded into the host's container runtime. It is either built from a program of
// the recipe or copied from elsewhere.
type Container struct {
	// Name is the image name in the runtime, for example roost.local/pause:1.0.
	Name      string   `json:"name"`
	Program   string   `json:"program,omitempty"`   // the program that is the image's only file
	Arguments []string `json:"arguments,omitempty"` // default arguments of the program
	User      string   `json:"user,omitempty"`      // "uid:gid"; root when empty
	// "docker://HOST/NAME:TAG", "oci:DIRECTORY:TAG" or "oci-archive:FILE:TAG"
	From     string   `json:"from,omitempty"`
	SignedBy []byte   `json:"signedBy,omitempty"` // public key (PEM) that must have signed a registry's image
	At       Position `json:"-"`

	key      string // path of the SignedBy file, until it is read
	unsigned bool   // the recipe accepts an unsigned image
}

// File returns the path of the image's archive in the root image.
func (c *Container) File() string {
	return images.ContainersPath + "/" + strings.NewReplacer("/", "_", ":", "_").Replace(c.Name) + ".tar"
}

// containersUnit is the unit that imports container images into the runtime.
const containersUnit = "roost-containers.service"

// replacePackages turns the packages that programs replace into provided ones.
func (r *Recipe) replacePackages() {
	for _, program := range r.Programs {
		for _, old := range program.Replaces {
			same := func(p Package) bool { return p.Name == old.Name }
			r.Packages = slices.DeleteFunc(r.Packages, same)
			r.Recommends = slices.DeleteFunc(r.Recommends, same)
			r.Provided = mergeByKey(r.Provided, []Provision{{Name: old.Name, At: old.At}},
				func(p Provision) string { return p.Name })
		}
	}
}

// importContainers adds the unit that imports the recipe's container images, unless the recipe defines it. The runtime
// skips content that it already has. Without --local, containerd 2 would drop the labels of an existing image, and
// roostd would then delete it as incomplete.
func (r *Recipe) importContainers() {
	if len(r.Containers) == 0 || slices.ContainsFunc(r.Units.Define,
		func(u UnitFile) bool { return u.Name == containersUnit }) {
		return
	}
	var b strings.Builder
	b.WriteString(
		"[Unit]\nDescription=Give the image's container images to containerd\nRequires=containerd.service\nAfter=containerd.service\n" +
			"[Service]\nType=oneshot\nRemainAfterExit=yes\n")
	fmt.Fprintf(&b, "StandardInput=file:%s\nExecStartPre=-/usr/bin/ctr --namespace=k8s.io content ingest %s\n",
		images.IngestInput, images.IndexIngest)
	for _, c := range r.Containers {
		fmt.Fprintf(&b, "ExecStart=/usr/bin/ctr --namespace=k8s.io images import --local %s\n", c.File())
	}
	b.WriteString("[Install]\nWantedBy=multi-user.target\n")
	r.Units.Define = append(r.Units.Define, UnitFile{Name: containersUnit, Content: b.String(), At: r.Containers[0].At})
	r.Units.Enable = append(r.Units.Enable, containersUnit)
}

// State is a directory under /var that holds a component's state. It is created at boot if it is missing.
type State struct {
	Path     string   `json:"path"`
	Mode     uint32   `json:"mode"`
	Owner    string   `json:"owner"`
	Group    string   `json:"group"`
	Seed     string   `json:"seed,omitempty"` // directory in the image that is copied to Path if Path is missing
	Rollback string   `json:"rollback"`       // RollbackKeep, RollbackRestore or RollbackDrop
	At       Position `json:"-"`
}

// Policies for a component's state when a trial boot is rolled back.
const (
	RollbackKeep    = "keep"    // both releases can read the state, so it is kept
	RollbackRestore = "restore" // a snapshot is taken before the trial boot and restored
	RollbackDrop    = "drop"    // the state is a cache and is emptied
)

// Port is a port or port range that a component listens on.
type Port struct {
	Number   int      `json:"port"`
	Last     int      `json:"last,omitempty"` // end of a range that starts at Number; 0 for a single port
	Protocol string   `json:"protocol"`       // "tcp" or "udp"
	Unit     string   `json:"unit,omitempty"`
	Local    bool     `json:"local,omitempty"` // only on the loopback interface
	From     string   `json:"from,omitempty"`  // clients that the host firewall admits
	At       Position `json:"-"`
}
