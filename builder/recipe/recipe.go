package recipe

import (
	"encoding/json"
	"slices"

	"roost/builder/distribution"
	"roost/images"
)

// Recipe is a merged recipe: a plain value that no longer depends on any file. Load returns only valid recipes.
type Recipe struct {
	Name         string         `json:"name"`
	Version      images.Version `json:"version"`
	Description  string         `json:"description,omitempty"`
	Architecture string         `json:"architecture"`

	Base     Base        `json:"base"`
	Archives []Archive   `json:"archives,omitempty"`
	Layers   []string    `json:"layers"`   // files that list packages, lowest first, relative to the top recipe
	Packages []Package   `json:"packages"` // packages in layer order, each name once
	Pins     []Pin       `json:"pins,omitempty"`
	Exclude  []Exclusion `json:"exclude,omitempty"`
	Provided []Provision `json:"provided,omitempty"`

	// Recommends are packages that a new lock includes and an existing one may omit. None is in Packages or Exclude.
	Recommends []Package `json:"recommends,omitempty"`
	// Coexist lists virtual packages whose providers are installed together although they conflict.
	Coexist []Package `json:"coexist,omitempty"`

	Boot       string        `json:"boot,omitempty"` // BootDirect, BootShim or ""
	Kernel     Kernel        `json:"kernel"`
	Remove     []Rule        `json:"remove,omitempty"` // default: keep
	Moves      []Move        `json:"moves,omitempty"`
	Edits      []Edit        `json:"edits,omitempty"`
	Files      []File        `json:"files,omitempty"` // files, sorted by path
	Units      Units         `json:"units"`
	Groups     []Group       `json:"groups,omitempty"`
	Users      []User        `json:"users,omitempty"`
	Sysctl     []Setting     `json:"sysctl,omitempty"` // settings, sorted by key
	Programs   []Program     `json:"programs,omitempty"`
	Containers []Container   `json:"containers,omitempty"`
	Components []Component   `json:"components,omitempty"`
	State      []State       `json:"state,omitempty"` // directories, sorted by path
	Ports      []Port        `json:"ports,omitempty"` // ports, sorted by number
	Gates      []images.Gate `json:"gates,omitempty"`
	Services   []Service     `json:"services,omitempty"`
	Slot       Slot          `json:"slot"`
	Needs      Needs         `json:"needs"`
	Update     Update        `json:"update"`

	source      string   // the top file as the user named it
	optional    []string // the files that optionalIncludes names
	prioritized []string // suites and archives whose priority the recipe sets

	distributionAt Position
	gatePositions  []gatePosition
	warnings       []Error
}

// Warnings returns the mistakes that did not prevent loading.
func (r *Recipe) Warnings() []Error { return r.warnings }

// gatePosition is the position of a health gate. images.Gate is part of a release, so it has none.
type gatePosition struct {
	name string
	at   Position
}

// GatePosition returns the position at which a health gate is declared.
func (r *Recipe) GatePosition(name string) Position {
	for _, g := range r.gatePositions {
		if g.name == name {
			return g.at
		}
	}
	return Position{}
}

// Source returns the file that the recipe was loaded from, as the user named it, for use in messages.
func (r *Recipe) Source() string { return r.source }

// OptionalIncludes returns the files that a recipe with an older lock is built without. See [Loader.SkipOptional].
func (r *Recipe) OptionalIncludes() []string { return r.optional }

// SetsPriority reports whether the recipe sets the priority of a suite or archive. If not, the release file may set
// it.
func (r *Recipe) SetsPriority(suite string) bool { return slices.Contains(r.prioritized, suite) }

// LayerOf returns the file of a position in the form used by Layers.
func (r *Recipe) LayerOf(at Position) string { return relativeTo(r.source, at.File) }

// Base is the distribution that the image is built from.
type Base struct {
	Distribution string  `json:"distribution"` // see [Recipe.Distribution]
	Minimum      string  `json:"minimum"`      // "essential", "required" (and essential) or "none"
	Suites       []Suite `json:"suites"`
}

// Suite is one suite of an archive. The candidate of a package is the highest version among its suites of highest
// priority.
type Suite struct {
	Name       string   `json:"name"`       // codename, for example trixie-updates
	Archive    string   `json:"archive"`    // "debian" or "debian-security": a tree on the mirror, never a host
	Components []string `json:"components"` // for example main
	Priority   int      `json:"priority"`   // 1 to 999
	At         Position `json:"-"`
}

// Distribution returns the record of the recipe's distribution.
func (r *Recipe) Distribution() distribution.Distribution {
	return distribution.Named(r.Base.Distribution)
}

// Package is a required Debian package.
type Package struct {
	Name    string        `json:"name"`
	Version string        `json:"version,omitempty"` // exactly this version
	Suite   string        `json:"suite,omitempty"`   // the version in this suite or archive
	Deb     string        `json:"deb,omitempty"`     // this .deb: a URL, or a file relative to the recipe
	SHA256  images.Digest `json:"sha256,omitempty"`  // digest of Deb; for a URL only if the recipe sets it
	Layer   int           `json:"layer"`             // index in Recipe.Layers
	At      Position      `json:"-"`

	architecture string // architecture as written in name:arch; validate compares it with the recipe's
}

// Pin restricts the candidates of all packages whose name matches to the versions that match Version and Suite.
type Pin struct {
	Package string   `json:"package"`           // pattern
	Version string   `json:"version,omitempty"` // pattern
	Suite   string   `json:"suite,omitempty"`   // name of a suite or archive
	At      Position `json:"-"`
}

// Exclusion names a package that must not be in the image.
type Exclusion struct {
	Name string   `json:"name"`
	At   Position `json:"-"`
}

// Provision is a package name that the image provides by other means. It satisfies dependencies without a package.
type Provision struct {
	Name    string   `json:"name"`
	Version string   `json:"version,omitempty"` // required to satisfy versioned dependencies
	At      Position `json:"-"`
}

// Kernel chooses the kernel and its modules.
type Kernel struct {
	Flavour       string   `json:"flavour,omitempty"` // "standard", "cloud", "realtime"; "" for an image without kernel
	Version       string   `json:"version,omitempty"` // Debian version, for example 6.12.117-1
	Arguments     []string `json:"arguments,omitempty"`
	Modules       []Rule   `json:"modules,omitempty"`       // default: keep
	InitrdModules []Rule   `json:"initrdModules,omitempty"` // default: drop
	Firmware      string   `json:"firmware,omitempty"`      // FirmwareAuto, FirmwareNone or ""
	FirmwareFiles []Rule   `json:"firmwareFiles,omitempty"` // default: keep what modules declare, and microcode
	At            Position `json:"-"`

	Addons images.Addons `json:"addons,omitempty"` // add-ons without files
}

// File is a file, symbolic link or directory that the recipe adds to the tree, or replaces there.
type File struct {
	Path      string `json:"path"` // absolute and clean
	Mode      uint32 `json:"mode"` // permission bits and setuid, setgid, sticky as in chmod(2)
	Owner     string `json:"owner"`
	Group     string `json:"group"`
	Content   []byte `json:"content,omitempty"`
	Link      string `json:"link,omitempty"` // target of a symbolic link
	Directory bool   `json:"directory,omitempty"`
	// Template means that Content is an images.Template, which the host renders to Path.
	Template bool     `json:"template,omitempty"`
	At       Position `json:"-"`

	// KeepMode and KeepOwner apply to a Directory whose mode or owner the recipe does not set: an existing directory
	// keeps its own.
	KeepMode  bool `json:"keepMode,omitempty"`
	KeepOwner bool `json:"keepOwner,omitempty"`
}

// Move relocates a path that a package created, typically static data under /var, which is host state.
type Move struct {
	From string   `json:"from"`
	To   string   `json:"to"`
	At   Position `json:"-"`
}

// Edit replaces text in a package's file. The build fails if the text is missing, as it may be in a new version.
type Edit struct {
	Path string   `json:"path"`
	Old  string   `json:"old"` // must occur exactly once
	New  string   `json:"new"`
	At   Position `json:"-"`

	Optional bool `json:"optional,omitempty"` // Old may also be absent
}

// Units configures systemd units. A unit is in at most one of the three lists.
type Units struct {
	Enable  []string   `json:"enable,omitempty"`
	Disable []string   `json:"disable,omitempty"`
	Mask    []string   `json:"mask,omitempty"`
	Define  []UnitFile `json:"define,omitempty"` // units, sorted by name
}

// UnitFile is a unit or a drop-in ("ssh.service.d/50-edge.conf") below /usr/lib/systemd/system.
type UnitFile struct {
	Name    string   `json:"name"`
	Content string   `json:"content"`
	At      Position `json:"-"`
}

// Group is a group with a fixed ID.
type Group struct {
	Name string   `json:"name"`
	GID  int      `json:"gid"`
	At   Position `json:"-"`
}

// User is a user with a fixed ID and no password.
type User struct {
	Name string `json:"name"`
	// If UID is 0, the user's entire entry comes from the shared ID table (ids.yaml).
	UID     int      `json:"uid,omitempty"`
	Group   string   `json:"group"`            // primary group; its own name by default
	Groups  []string `json:"groups,omitempty"` // supplementary groups
	Home    string   `json:"home"`
	Shell   string   `json:"shell"`
	Comment string   `json:"comment,omitempty"`
	At      Position `json:"-"`
}

// Setting is one sysctl.
type Setting struct {
	Key   string   `json:"key"`
	Value string   `json:"value"`
	At    Position `json:"-"`
}

// Slot holds partition sizes.
type Slot struct {
	Root   Size `json:"root"`
	Verity Size `json:"verity"`
	State  Size `json:"state"` // minimum
}

// Needs lists hardware requirements other than disk space.
type Needs struct {
	Memory Size `json:"memory"` // memory for a network boot
}

// Update configures updates to a release of this recipe.
type Update struct {
	Tries         int            `json:"tries"`
	GateSeconds   int            `json:"gateSeconds"`
	RollbackFloor images.Version `json:"rollbackFloor,omitempty"`
}

// Digest returns the digest of the entire recipe. Equal digests and equal locks produce equal images.
func (r *Recipe) Digest() images.Digest { return digest(r) }

// RequirementsDigest returns the digest of the resolver's input. A lock is stale when it changes, so the names and
// order of the fields below must not change.
func (r *Recipe) RequirementsDigest() images.Digest {
	return digest(struct {
		Name         string
		Architecture string
		Base         Base
		Layers       []string
		Packages     []Package
		Pins         []Pin
		Exclude      []Exclusion
		Provided     []Provision
		Flavour      string
		Kernel       string
		Programs     []Program   `json:",omitempty"`
		Containers   []Container `json:",omitempty"`
		Archives     []Archive   `json:",omitempty"`
	}{
		r.Name, r.Architecture, r.Base, r.Layers, r.Packages, r.Pins, r.Exclude, r.Provided,
		r.Kernel.Flavour, r.Kernel.Version, r.published(), r.pulled(), r.Archives,
	})
}

// published returns the fields of programs that determine which modules they need.
func (r *Recipe) published() (list []Program) {
	for _, p := range r.Programs {
		if requirements, pinned := p.Locked(); pinned {
			list = append(list, requirements)
		}
	}
	return list
}

// pulled returns the fields of containers that determine which images are fetched.
func (r *Recipe) pulled() (list []Container) {
	for _, c := range r.Containers {
		if c.From != "" {
			list = append(list, Container{Name: c.Name, From: c.From, SignedBy: c.SignedBy})
		}
	}
	return list
}

// digest hashes the JSON of v, which is canonical: struct order is fixed, and recipes hold no maps and no floats.
func digest(v any) images.Digest {
	b, err := json.Marshal(v)
	if err != nil {
		panic("recipe: a plain value does not encode: " + err.Error()) // cannot happen: only strings, numbers, bytes
	}
	return images.DigestOf(b)
}
