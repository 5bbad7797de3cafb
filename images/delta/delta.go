package delta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"roost/images"
	"roost/images/rootfs"
)

// Schema is the version of the config and of the patch format.
type Schema int

// The schemas.
const (
	Dense  Schema = 1 // the only one that release 0.4 reads
	Sparse Schema = 2 // it omits the differences that are zero, and can have [Frames]
)

// SchemaFor returns the newest schema that a host reads while it runs base.
func SchemaFor(base *images.Release) Schema {
	const firstSparse images.Level = 5
	if base.Declaration.BuiltBy() < firstSparse {
		return Dense
	}
	return Sparse
}

// KindSBOM names the patch of the SBOM. The other patches have the names of their parts.
const KindSBOM images.Kind = "sbom.spdx.json"

// Config is the config blob of a delta's manifest.
type Config struct {
	Schema Schema `json:"schema"`
	// Encoder is the frame.Fingerprint that reproduces the target's compressed blobs; empty if it is unknown.
	Encoder string `json:"encoder,omitempty"`
	// The hash tree has no patch, because its salt differs in each release. It is computed with these parameters.
	Salt []byte   `json:"salt"`
	UUID [16]byte `json:"uuid"`
	// The SBOMs that the patch KindSBOM reads and produces; zero if there is no such patch.
	BaseSBOM images.Part `json:"baseSbom,omitzero"`
	SBOM     images.Part `json:"sbom,omitzero"`
	// The frames that are expanded in what the patch of the UKI reads and produces.
	BaseFrames Frames `json:"baseFrames,omitempty"`
	Frames     Frames `json:"frames,omitempty"`
}

// NewConfig returns the config for a target whose verity part is read from verity.
func NewConfig(schema Schema, verity io.Reader) (Config, error) {
	head, err := io.ReadAll(io.LimitReader(verity, 4096))
	if err != nil {
		return Config{}, err
	}
	s, err := rootfs.ReadSuperblock(bytes.NewReader(head))
	return Config{Schema: schema, Salt: s.Salt, UUID: s.UUID}, err
}

// maxSBOM limits the size of an SBOM, which no signature covers.
const maxSBOM = 64 << 20

// ParseConfig parses a config blob.
func ParseConfig(data []byte) (Config, error) {
	var c Config
	if err := images.DecodeJSON(data, &c); err != nil {
		return Config{}, fmt.Errorf("cannot parse delta config: %w", err)
	}
	if c.Schema != Dense && c.Schema != Sparse {
		return Config{}, fmt.Errorf("cannot parse delta config: schema %d, this program supports up to %d",
			c.Schema, Sparse)
	}
	if err := errors.Join(c.BaseFrames.validate(), c.Frames.validate()); err != nil {
		return Config{}, fmt.Errorf("cannot parse delta config: %w", err)
	}
	if len(c.Salt) > 256 {
		return Config{}, fmt.Errorf("cannot parse delta config: the salt has %d bytes", len(c.Salt))
	}
	for _, sbom := range []images.Part{c.BaseSBOM, c.SBOM} {
		_, err := images.ParseDigest(string(sbom.Digest))
		if sbom != (images.Part{}) && (err != nil || sbom.Size <= 0 || sbom.Size > maxSBOM) {
			return Config{}, fmt.Errorf("cannot parse delta config: want an SBOM's digest and 1 to %d bytes", maxSBOM)
		}
	}
	return c, nil
}

// Delta produces the parts of a release from those of its base. It is not safe for concurrent use.
type Delta struct {
	Config Config
	Target *images.Release // verified; its sizes bound the output
	// Patch opens the patch of a part.
	Patch func(context.Context, images.Kind) (io.ReadCloser, error)
	// Scratch is the directory for the base's UKI, while its frames are expanded.
	Scratch string

	tree *rootfs.Tree // hash tree of the root image that was last read to its end
}

// Apply returns the content of a part. base is the same part of the base release, or its root image for
// images.KindVerity. The root image ends with an error unless it has the signed root hash. The caller verifies the
// digests of the other parts.
func (d *Delta) Apply(ctx context.Context, kind images.Kind, base io.ReaderAt) (io.ReadCloser, error) {
	size := d.Target.Part(kind).Size
	switch kind {
	case images.KindVerity:
		return d.verity(ctx, base)
	case KindSBOM:
		size = d.Config.SBOM.Size
	case images.KindUKI:
		if len(d.Config.Frames) > 0 {
			return d.uki(ctx, base)
		}
	}
	patch, err := d.Patch(ctx, kind)
	if err != nil {
		return nil, err
	}
	content := Decode(d.Config.Schema, patch, base, size)
	if kind == images.KindRoot {
		content = &hashing{root: content, hasher: rootfs.NewHasher(d.Config.Salt, d.Config.UUID), delta: d}
	}
	return struct {
		io.Reader
		io.Closer
	}{content, patch}, nil
}

// verity returns the hash tree. It applies the patch of the root image first, unless the caller has done that.
func (d *Delta) verity(ctx context.Context, base io.ReaderAt) (io.ReadCloser, error) {
	if d.tree == nil {
		root, err := d.Apply(ctx, images.KindRoot, base)
		if err != nil {
			return nil, err
		}
		defer root.Close()
		if _, err := io.Copy(io.Discard, root); err != nil {
			return nil, err
		}
	}
	out := bytes.NewBuffer(make([]byte, 0, d.tree.Size()))
	_, err := d.tree.WriteTo(out)
	return io.NopCloser(out), err
}

// hashing computes the hash tree of a root image while it is read.
type hashing struct {
	root   io.Reader
	hasher *rootfs.Hasher
	delta  *Delta
	err    error // set at the end
}

func (h *hashing) Read(p []byte) (int, error) {
	if h.err != nil {
		return 0, h.err
	}
	n, err := h.root.Read(p)
	h.hasher.Write(p[:n])
	if err == io.EOF {
		h.err = h.finish()
		return n, h.err
	}
	return n, err
}

// finish returns io.EOF if the image is the signed one.
func (h *hashing) finish() error {
	tree, err := h.hasher.Tree()
	if err != nil {
		return err
	}
	if want := h.delta.Target.RootHash; tree.RootHash() != want {
		return fmt.Errorf("the delta produces the root hash %s, want %s", tree.RootHash(), want)
	}
	h.delta.tree = tree
	return io.EOF
}
