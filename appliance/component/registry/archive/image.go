package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"roost/appliance/component/registry"
	"roost/appliance/component/registry/pack"
	"roost/images"
	"roost/images/depot"
	"roost/images/release"
)

// Image is an image in an archive.
type Image struct {
	Name registry.Name
	Size int64 // bytes of its configurations and layers
	// Platforms has entries such as linux/amd64. It is empty for an artifact, such as a Helm chart.
	Platforms []string

	label     string // its name in the archive; may be empty
	blobs     []blob
	manifests []manifest // each after those that it lists
	packed    bool       // the image has a layer that is not a plain tar file
}

type opener = func(ctx context.Context, offset int64) (io.ReadCloser, error)

type blob struct {
	release.Descriptor
	open opener
}

type manifest struct {
	mediaType string
	data      []byte
}

func (m manifest) digest() images.Digest { return images.DigestOf(m.data) }

func (i *Image) root() manifest { return i.manifests[len(i.manifests)-1] }

// Digest returns the digest of the image's manifest or index.
func (i *Image) Digest() images.Digest { return i.root().digest() }

// Origin returns the content of the image, for a package.
func (i *Image) Origin() pack.Origin {
	root := pack.Blob{MediaType: i.root().mediaType, Digest: i.Digest(), Size: int64(len(i.root().data))}
	return pack.Origin{Root: root, Open: i.open}
}

func (i *Image) open(ctx context.Context, want pack.Blob, offset int64) io.ReadCloser {
	if at := slices.IndexFunc(i.manifests, func(m manifest) bool { return m.digest() == want.Digest }); at >= 0 {
		return io.NopCloser(bytes.NewReader(i.manifests[at].data[offset:]))
	}
	at := slices.IndexFunc(i.blobs, func(b blob) bool { return b.Digest == want.Digest })
	if at < 0 {
		return pack.Failure(errors.New("the archive does not have it; pull that platform, and export the image again"))
	}
	content, err := i.blobs[at].open(ctx, offset)
	if err != nil {
		return pack.Failure(err)
	}
	return content
}

// mustKeepDigest reports whether pods may name the image by its digest.
func (i *Image) mustKeepDigest() bool {
	return i.packed || len(i.manifests) > 1 || strings.Contains(i.label, "@")
}

// belongsTo reports whether the image is a platform of another one, or refers to it as a signature does.
func (i *Image) belongsTo(other *Image) bool {
	var own struct {
		Subject struct{ Digest images.Digest }
	}
	_ = json.Unmarshal(i.root().data, &own) // it has been parsed before
	digest := i.Digest()
	return digest != other.Digest() && (other.hasManifest(digest) || other.hasManifest(own.Subject.Digest))
}

func (i *Image) hasManifest(digest images.Digest) bool {
	return slices.ContainsFunc(i.manifests, func(m manifest) bool { return m.digest() == digest })
}

// addImage adds the manifest of one platform, with its blobs.
func (i *Image) addImage(m manifest, find func(gcr.Descriptor) (opener, error)) error {
	parsed, err := gcr.ParseManifest(bytes.NewReader(m.data))
	if err != nil {
		return fmt.Errorf("cannot parse manifest %s: %w", m.digest(), err)
	}
	for _, d := range append(parsed.Layers, parsed.Config) {
		digest := images.Digest(d.Digest.String())
		if len(d.URLs) > 0 || slices.ContainsFunc(i.blobs, func(b blob) bool { return b.Digest == digest }) {
			continue
		}
		open, err := find(d)
		if err != nil {
			return err
		}
		i.blobs = append(i.blobs, blob{release.Descriptor{Digest: digest, Size: d.Size}, open})
		i.Size += d.Size
		if d.MediaType.IsConfig() {
			i.addPlatform(open)
		} else if d.MediaType != types.OCIUncompressedLayer && d.MediaType != types.DockerUncompressedLayer {
			i.packed = true
		}
	}
	i.manifests = append(i.manifests, m)
	return nil
}

// addPlatform adds the platform that an image configuration states, if any. The push reports a damaged one.
func (i *Image) addPlatform(open opener) {
	r, err := open(context.Background(), 0)
	if err != nil {
		return
	}
	defer r.Close()
	var config struct{ OS, Architecture string }
	err = json.NewDecoder(io.LimitReader(r, maxDocument)).Decode(&config)
	if err == nil && config.OS != "" && config.Architecture != "" && config.OS != "unknown" {
		i.Platforms = append(i.Platforms, config.OS+"/"+config.Architecture)
	}
}

// Push copies the image to a site's registry. It skips the blobs that the site has, and resumes an interrupted one.
func (i *Image) Push(ctx context.Context, site *depot.Depot, progress func(depot.Progress)) error {
	err := i.push(ctx, site, progress)
	if refusal, ok := errors.AsType[*transport.Error](err); ok && len(refusal.Errors) > 0 {
		err = errors.New(refusal.Errors[0].Message) // its status would make a full registry read as a denial
	}
	if err != nil {
		return fmt.Errorf("cannot import %s: %w", i.Name, err)
	}
	return nil
}

func (i *Image) push(ctx context.Context, site *depot.Depot, progress func(depot.Progress)) error {
	to, err := site.Repository(ctx, i.Name.Path())
	if err != nil {
		return err
	}
	report := func(done int64) { progress(depot.Progress{What: i.Name.String(), Done: done, Total: i.Size}) }
	done := int64(0)
	for _, b := range i.blobs {
		err := to.PutBlob(ctx, b.Descriptor, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
			r, err := b.open(ctx, offset)
			return readCloser{io.TeeReader(r, &counter{done + offset, report}), r}, err
		})
		if err != nil {
			return err
		}
		done += b.Size
	}
	report(i.Size)
	for at, m := range i.manifests {
		reference := string(m.digest())
		if at == len(i.manifests)-1 && i.Name.Tag != "" {
			reference = i.Name.Tag
		}
		if err := to.PutManifest(ctx, reference, m.mediaType, m.data); err != nil {
			return err
		}
	}
	return nil
}

// counter reports the bytes that have been written to it.
type counter struct {
	bytes  int64
	report func(int64)
}

func (c *counter) Write(p []byte) (int, error) {
	c.bytes += int64(len(p))
	c.report(c.bytes)
	return len(p), nil
}
