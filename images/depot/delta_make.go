package depot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/edsrzf/mmap-go"

	"roost/images"
	"roost/images/delta"
	"roost/images/frame"
	"roost/images/release"
)

// DeltaOptions are the options of [MakeDelta].
type DeltaOptions struct {
	Dir string // directory for temporary files; empty for the system's
	// Dense selects the schema that release 0.4 reads, even if the hosts that run the base read a later one.
	Dense bool

	small bool // use delta.EncodeSmall
}

// MakeDelta makes the delta from base to target. It needs space for the base's root image and for the delta in the
// directory for temporary files. The caller closes the result.
func MakeDelta(ctx context.Context, base, target *Release, o DeltaOptions) (*Delta, error) {
	d := &Delta{target: target, options: o, Delta: &release.Delta{Target: target.Manifest.Descriptor(),
		Base: base.Manifest.Digest, BaseVersion: base.Document.Version,
		Patches: map[images.Kind][]release.Descriptor{}}}
	if err := d.make(ctx, base); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot make a delta from %s to %s: %w", base.Document.Version,
			target.Document.Version, err), d.Close())
	}
	return d, nil
}

func (d *Delta) make(ctx context.Context, base *Release) (err error) {
	schema := delta.SchemaFor(base.Document)
	if d.options.Dense {
		schema = delta.Dense
	}
	d.config, err = newDeltaConfig(ctx, schema, d.target)
	if err != nil {
		return err
	}
	d.temporary, err = os.MkdirTemp(d.options.Dir, "roost-delta")
	if err != nil {
		return err
	}
	d.depot, err = Open(ctx, "oci:"+d.temporary, Options{Create: true})
	if err != nil {
		return err
	}
	for _, kind := range []images.Kind{images.KindRoot, images.KindUKI, images.KindLoader} {
		if err := d.encodePart(ctx, base, kind); err != nil {
			return err
		}
	}
	if err := d.encodeSBOM(ctx, base); err != nil {
		return err
	}
	config, err := json.Marshal(d.config)
	if err != nil {
		return err
	}
	d.Config, err = d.store(ctx, config)
	if err != nil {
		return err
	}
	d.manifest, err = d.Encode()
	return err
}

// newDeltaConfig returns the config of a delta to r. It names this program's encoder if that reproduces the beginning
// of the root blob: another version of Roost may have built the release.
func newDeltaConfig(ctx context.Context, schema delta.Schema, r *Release) (delta.Config, error) {
	verity, _, err := r.Content(ctx, images.KindVerity)
	if err != nil {
		return delta.Config{}, err
	}
	defer verity.Close()
	config, err := delta.NewConfig(schema, verity)
	if err != nil {
		return config, err
	}
	root, _, err := r.Content(ctx, images.KindRoot)
	if err != nil {
		return config, err
	}
	defer root.Close()
	blob := r.depot.stream(ctx, r.repository, r.Manifest.Parts[images.KindRoot])
	defer blob.Close()
	const sample = 1 << 20
	want, err1 := io.ReadAll(io.LimitReader(blob, sample))
	got, err2 := io.ReadAll(io.LimitReader(frame.Compress(root), sample))
	if bytes.Equal(got, want) {
		config.Encoder = frame.Fingerprint
	}
	return config, errors.Join(err1, err2)
}

func (d *Delta) encodePart(ctx context.Context, base *Release, kind images.Kind) error {
	from, err := mapFile(base.unpack(ctx, kind, d.temporary))
	if err != nil {
		return err
	}
	defer from.Unmap()
	if kind == images.KindUKI && d.config.Schema != delta.Dense {
		return d.encodeExpandedUKI(ctx, from)
	}
	target, _, err := d.target.Content(ctx, kind)
	if err != nil {
		return err
	}
	defer target.Close()
	return d.encode(ctx, kind, from, target)
}

// encodeExpandedUKI adds the patch between two UKIs whose changed archives are expanded.
func (d *Delta) encodeExpandedUKI(ctx context.Context, base []byte) error {
	target, err := mapFile(d.target.unpack(ctx, images.KindUKI, d.temporary))
	if err != nil {
		return err
	}
	defer target.Unmap()
	d.config.BaseFrames, d.config.Frames, err = delta.FindFrames(base, target)
	if err != nil {
		return err
	}
	from, err := mapFile(d.config.BaseFrames.ExpandToFile(d.temporary, bytes.NewReader(base)))
	if err != nil {
		return err
	}
	defer from.Unmap()
	to, err := mapFile(d.config.Frames.ExpandToFile(d.temporary, bytes.NewReader(target)))
	if err != nil {
		return err
	}
	defer to.Unmap()
	return d.encode(ctx, images.KindUKI, from, bytes.NewReader(to))
}

// mapFile maps the result of a function that opens a file, and closes the file.
func mapFile(f *os.File, err error) (mmap.MMap, error) {
	if err != nil {
		return nil, err
	}
	defer f.Close()
	mapped, err := mmap.Map(f, mmap.RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot map a part: %w", err)
	}
	return mapped, nil
}

// encodeSBOM adds the patch of the SBOM, if both releases have one.
func (d *Delta) encodeSBOM(ctx context.Context, base *Release) error {
	before, err1 := base.Attachments(ctx)
	after, err2 := d.target.Attachments(ctx)
	from := before[images.MediaTypeSBOM]
	to := after[images.MediaTypeSBOM]
	if len(from) == 0 || len(to) == 0 {
		return errors.Join(err1, err2)
	}
	d.config.BaseSBOM = images.Part{Digest: images.DigestOf(from), Size: int64(len(from))}
	d.config.SBOM = images.Part{Digest: images.DigestOf(to), Size: int64(len(to))}
	return d.encode(ctx, delta.KindSBOM, from, bytes.NewReader(to))
}

// encode makes a patch and stores it in layers.
func (d *Delta) encode(ctx context.Context, kind images.Kind, base []byte, target io.Reader) error {
	var pending bytes.Buffer
	flush := func(least int) error {
		for pending.Len() >= least {
			layer, err := d.store(ctx, pending.Next(release.DeltaLayer))
			if err != nil {
				return err
			}
			d.Patches[kind] = append(d.Patches[kind], layer)
		}
		return nil
	}
	encode := delta.Encode
	if d.options.small {
		encode = delta.EncodeSmall
	}
	err := encode(ctx, d.config.Schema, writerFunc(func(p []byte) (int, error) {
		pending.Write(p)
		return len(p), flush(release.DeltaLayer)
	}), base, target)
	if err != nil {
		return err
	}
	return flush(1)
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func (d *Delta) store(ctx context.Context, blob []byte) (release.Descriptor, error) {
	x := release.Descriptor{Digest: images.DigestOf(blob), Size: int64(len(blob))}
	return x, d.depot.storage.(writer).putBlob(ctx, "", x, openBytes(blob))
}
