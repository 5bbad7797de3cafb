package delta

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"roost/images"
	"roost/images/rootfs"
)

// Schema is the version of the config and of the patch format.
const Schema = 1

// KindSBOM names the patch of the SBOM. The other patches have the names of their parts.
const KindSBOM images.Kind = "sbom.spdx.json"

// Config is the config blob of a delta's manifest.
type Config struct {
	Schema int `json:"schema"`
	// Encoder is the frame.Fingerprint that reproduces the target's compressed blobs; empty if it is unknown.
	Encoder string `json:"encoder,omitempty"`
	// The hash tree has no patch, because its salt differs in each release. It is computed with these parameters.
	Salt []byte   `json:"salt"`
	UUID [16]byte `json:"uuid"`
	// The SBOMs that the patch KindSBOM reads and produces; zero if there is no such patch.
	BaseSBOM images.Part `json:"baseSbom,omitzero"`
	SBOM     images.Part `json:"sbom,omitzero"`
}

// NewConfig returns the config for a target whose verity part is read from verity.
func NewConfig(verity io.Reader) (Config, error) {
	head, err := io.ReadAll(io.LimitReader(verity, 4096))
	if err != nil {
		return Config{}, err
	}
	s, err := rootfs.ReadSuperblock(bytes.NewReader(head))
	return Config{Schema: Schema, Salt: s.Salt, UUID: s.UUID}, err
}

// maxSBOM limits the size of an SBOM, which no signature covers.
const maxSBOM = 64 << 20

// ParseConfig parses a config blob.
func ParseConfig(data []byte) (Config, error) {
	var c Config
	if err := images.DecodeJSON(data, &c); err != nil {
		return Config{}, fmt.Errorf("cannot parse delta config: %w", err)
	}
	if c.Schema != Schema {
		return Config{}, fmt.Errorf("cannot parse delta config: schema %d, this program supports only %d",
			c.Schema, Schema)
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

	tree *rootfs.Tree // hash tree of the root image that was last read to its end
}

// Apply returns the content of a part. base is the same part of the base release, or its root image for
// images.KindVerity. The caller verifies the digest.
func (d *Delta) Apply(ctx context.Context, kind images.Kind, base io.ReaderAt) (io.ReadCloser, error) {
	size := d.Target.Part(kind).Size
	switch kind {
	case images.KindVerity:
		return d.verity(ctx, base)
	case KindSBOM:
		size = d.Config.SBOM.Size
	}
	patch, err := d.Patch(ctx, kind)
	if err != nil {
		return nil, err
	}
	content := Decode(patch, base, size)
	if kind == images.KindRoot {
		content = &hashing{content, rootfs.NewHasher(d.Config.Salt, d.Config.UUID), d}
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
	hasher *rootfs.Hasher // nil after the end
	delta  *Delta
}

func (h *hashing) Read(p []byte) (int, error) {
	if h.hasher == nil {
		return 0, io.EOF
	}
	n, err := h.root.Read(p)
	h.hasher.Write(p[:n])
	if err == io.EOF {
		h.delta.tree, err = h.hasher.Tree()
		h.hasher = nil
	}
	return n, err
}
