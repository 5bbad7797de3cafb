// Package sbom reads the packages, Go modules and files of a release from its SBOM. It opens no files.
//
// It reads the SPDX documents that every version of the builder has written, and no others: it depends on how the
// builder records source packages. The signature of a release does not cover its SBOM, so the result is for reports,
// and must not decide what a host runs.
//
// Rejected: spdx/tools-golang, which the builder's tests use as a validator. It keeps the entire document, of which
// this package needs ten fields.
package sbom

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"roost/images/debversion"
)

// Inventory is the content of an image.
type Inventory struct {
	Packages []Package
	Modules  []Module // linked into any program; a module appears once for each of its versions
	Files    []File   // regular files only
}

// Package is an installed binary package.
type Package struct {
	Name          string
	Version       debversion.Version
	Source        string
	SourceVersion debversion.Version // differs from Version after a binary-only upload (binNMU), for example
	Distributor   string             // "debian", or the name of another archive; empty for a standalone .deb
	SHA256        string             // checksum of the .deb, hexadecimal
}

// Origin returns the source package under which Debian files the package's issues, and its version. The source of a
// signed package has only signatures. Its issues belong to the source in its Built-Using, whose version is that of the
// binary package for the kernel and for systemd-boot.
func (p Package) Origin() (string, debversion.Version) {
	switch {
	case strings.HasPrefix(p.Source, "linux-signed-"):
		return "linux", p.Version
	case strings.HasPrefix(p.Source, "systemd-boot-efi-") && strings.HasSuffix(p.Source, "-signed"):
		return "systemd", p.Version
	}
	return p.Source, p.SourceVersion
}

// Module is a Go module. The standard library has the path "stdlib".
type Module struct {
	Path    string
	Version string // empty if it was compiled from a directory
}

// File is a regular file of the root image.
type File struct {
	Path    string
	SHA256  string // hexadecimal
	Package string // empty if the recipe or the builder created the file
}

type spdxPackage struct {
	SPDXID, Name, VersionInfo, SourceInfo string
	Checksums                             checksums
	ExternalRefs                          []struct{ ReferenceLocator string }
}

// isModule reports whether an entry, which must have a reference, is a Go module.
func (p *spdxPackage) isModule() bool {
	return strings.HasPrefix(p.ExternalRefs[0].ReferenceLocator, "pkg:golang/")
}

// installed returns the package of an entry that has a reference.
func (p *spdxPackage) installed() Package {
	version := debversion.Version(p.VersionInfo)
	out := Package{Name: p.Name, Version: version, Source: p.Name, SourceVersion: version, SHA256: p.Checksums.sha256()}
	if rest, ok := strings.CutPrefix(p.ExternalRefs[0].ReferenceLocator, "pkg:deb/"); ok {
		out.Distributor, _, _ = strings.Cut(rest, "/")
	}
	if rest, ok := strings.CutPrefix(p.SourceInfo, "built from source package: "); ok { // frozen: in releases
		name, version, _ := strings.Cut(rest, " ")
		out.Source = name
		out.SourceVersion = debversion.Version(version)
	}
	return out
}

type document struct {
	Packages []spdxPackage
	Files    []struct {
		SPDXID, FileName string
		Checksums        checksums
	}
	Relationships []struct{ SpdxElementID, RelationshipType, RelatedSpdxElement string }
}

type checksums []struct{ Algorithm, ChecksumValue string }

func (list checksums) sha256() string {
	for _, c := range list {
		if c.Algorithm == "SHA256" {
			return c.ChecksumValue
		}
	}
	return ""
}

var errNoPackages = errors.New("cannot use the SBOM: it lists no packages")

// Parse reads an SBOM. A document without packages is an error, so that no report mistakes it for an empty image.
func Parse(data []byte) (*Inventory, error) {
	var doc document
	if err := json.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("cannot parse the SBOM: %w", err)
	}
	in := &Inventory{}
	names := map[string]string{}
	for _, p := range doc.Packages {
		if len(p.ExternalRefs) == 0 { // the image itself, or its recipe
			continue
		}
		if p.isModule() {
			in.Modules = append(in.Modules, Module{p.Name, p.VersionInfo})
			continue
		}
		in.Packages = append(in.Packages, p.installed())
		names[p.SPDXID] = p.Name
	}
	if len(in.Packages) == 0 {
		return nil, errNoPackages
	}
	owners := map[string]string{}
	for _, r := range doc.Relationships {
		if name := names[r.SpdxElementID]; name != "" && r.RelationshipType == "CONTAINS" {
			owners[r.RelatedSpdxElement] = name
		}
	}
	for _, f := range doc.Files {
		in.Files = append(in.Files, File{strings.TrimPrefix(f.FileName, "."), f.Checksums.sha256(), owners[f.SPDXID]})
	}
	return in, nil
}
