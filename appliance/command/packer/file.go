package packer

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"roost/appliance/component/registry/pack"
	"roost/images"
	"roost/images/depot"
	"roost/images/output"
	"roost/images/release"
)

// A package's file is a tar file of an OCI layout. Its one tag is the digest of the package, with a hyphen.

// Output returns the kind of file that [Write] writes.
func Output() output.Kind {
	return output.Kind{Name: "a package", Is: func(content *io.SectionReader) bool {
		for r := tar.NewReader(content); ; {
			header, err := r.Next()
			if err != nil {
				return false
			}
			if header.Name == "index.json" {
				index, _ := io.ReadAll(io.LimitReader(r, images.MaxDocument))
				return bytes.Contains(index, []byte(pack.ArtifactType))
			}
		}
	}}
}

// Write writes a package to a file, atomically. The same package gives the same bytes.
func Write(ctx context.Context, file string, p *pack.Package, from pack.Source, progress func(int64)) error {
	fill := func(to *depot.Repository) error {
		if err := p.Copy(ctx, from, to, progress); err != nil {
			return err
		}
		return to.PutManifest(ctx, "sha256-"+p.Digest.Hex(), release.MediaTypeIndex, p.Index)
	}
	err := Output().Write(file, 0o644, func(f *os.File) error {
		return depot.WriteArchive(f, p.Ref().Repository(), fill)
	})
	if err != nil {
		return fmt.Errorf("cannot write package to %s: %w", file, err)
	}
	return nil
}

// Open reads the file of a package. The caller closes the depot, which has its content.
func Open(ctx context.Context, file string) (*pack.Package, *depot.Depot, error) {
	d, err := depot.OpenArchive(file)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read package %s: %w", file, err)
	}
	p, err := onlyPackage(ctx, d)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("cannot use %s: %w", file, err), d.Close())
	}
	return p, d, nil
}

func onlyPackage(ctx context.Context, d *depot.Depot) (*pack.Package, error) {
	all, err := d.Tags(ctx)
	if err != nil {
		return nil, err
	}
	for repository, tags := range all {
		name, isPackage := strings.CutPrefix(repository, pack.RepositoryPrefix)
		ref, err := pack.ParseRef(name + "@" + strings.Replace(tags[0], "-", ":", 1))
		if isPackage && err == nil && len(all) == 1 && len(tags) == 1 {
			return pack.Read(ctx, d, ref)
		}
	}
	return nil, errors.New("it is not a package from roost app pack; send other images with roost registry import")
}
