package packer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"

	"roost/appliance/component/registry"
	"roost/appliance/component/registry/archive"
	"roost/appliance/component/registry/pack"
	"roost/images/depot"
)

// Sources finds images in archives, and else in their registries, with the credentials of docker login.
type Sources struct {
	archived   []*archivedImage
	registries map[string]*depot.Depot // registries by host
	places     map[string]string       // the file or registry of each image that was found, by name
}

type archivedImage struct {
	*archive.Image
	file string
	used bool
}

// OpenSources reads archives. Each is FILE, or NAME=FILE to name its only image. The caller closes the result.
func OpenSources(archives []string) (*Sources, error) {
	s := &Sources{registries: map[string]*depot.Depot{}, places: map[string]string{}}
	for _, file := range archives {
		name := ""
		if _, err := os.Stat(file); err != nil && strings.Contains(file, "=") {
			name, file, _ = strings.Cut(file, "=")
		}
		contents, err := archive.Read(file, name)
		if errors.Is(err, archive.ErrUnnamed) {
			err = fmt.Errorf("cannot use %s: an image in it has no full name; give it with --from NAME=%[1]s", file)
		}
		if err != nil {
			return nil, err
		}
		for _, i := range contents.Images {
			s.archived = append(s.archived, &archivedImage{Image: i, file: file})
		}
	}
	return s, nil
}

// Close closes the connections to registries.
func (s *Sources) Close() (err error) {
	for _, d := range s.registries {
		err = errors.Join(err, d.Close())
	}
	return err
}

// Place returns the file or the registry that has an image of the package.
func (s *Sources) Place(i pack.Image) string { return s.places[i.Name] }

func (s *Sources) find(ctx context.Context, n registry.Name) (pack.Origin, error) {
	var found *archivedImage
	for _, i := range s.archived {
		if i.Name != n && i.Digest() != n.Digest {
			continue
		}
		if found != nil && found.Digest() != i.Digest() {
			return pack.Origin{}, fmt.Errorf("%s and %s have different images of that name; omit one",
				found.file, i.file)
		}
		found = i
		found.used = true
	}
	if found != nil {
		s.places[n.String()] = found.file
		return found.Origin(), nil
	}
	host, _, _ := strings.Cut(n.Repository, "/")
	s.places[n.String()] = host
	origin, err := s.pull(ctx, n)
	switch {
	case errors.Is(err, depot.ErrNotFound):
		return origin, fmt.Errorf("%s does not have it; push it there, or name an archive with --from", host)
	case errors.Is(err, depot.ErrDenied):
		return origin, fmt.Errorf("%s does not have it, or needs an account; run docker login %[1]s, or name an "+
			"archive with --from", host)
	case err != nil:
		return origin, fmt.Errorf("%w; without access to %s, name an archive that has this image with --from",
			err, host)
	}
	return origin, nil
}

// pull resolves a name once. Everything else is read by digest, so the tag may move meanwhile.
func (s *Sources) pull(ctx context.Context, n registry.Name) (_ pack.Origin, err error) {
	host, path, _ := strings.Cut(n.Repository, "/")
	from := s.registries[host]
	if from == nil {
		from, err = depot.Open(ctx, "docker://"+host, depot.Options{Keychain: authn.DefaultKeychain, Retries: 2})
		if err != nil {
			return pack.Origin{}, err
		}
		s.registries[host] = from
	}
	reference := n.Tag
	if n.Digest != "" {
		reference = string(n.Digest)
	}
	data, err := from.Manifest(ctx, path, reference)
	if err != nil {
		return pack.Origin{}, err
	}
	root := pack.Describe(data)
	open := func(ctx context.Context, b pack.Blob, offset int64) io.ReadCloser {
		if b.Digest == root.Digest {
			return io.NopCloser(bytes.NewReader(data))
		}
		if b.MediaType == "" {
			return from.Blob(ctx, path, b, offset)
		}
		manifest, err := from.Manifest(ctx, path, string(b.Digest))
		if err != nil {
			return pack.Failure(err)
		}
		return io.NopCloser(bytes.NewReader(manifest))
	}
	return pack.Origin{Root: root, Open: open}, nil
}

// unused describes the images of archives that are not packed under any of their names.
func (s *Sources) unused() (list []string) {
	packed := map[string]bool{}
	for _, i := range s.archived {
		packed[string(i.Digest())] = packed[string(i.Digest())] || i.used
	}
	for _, i := range s.archived {
		if !packed[string(i.Digest())] {
			list = append(list, i.Name.String()+" in "+i.file)
		}
	}
	return list
}

func compareNames(a, b registry.Name) int { return strings.Compare(a.String(), b.String()) }
