package depot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"roost/images"
	"roost/images/release"
)

// CopyOptions configures Copy and Export.
type CopyOptions struct {
	Progress func(Progress) // called frequently from the copying goroutine; may be nil
	Replace  bool           // overwrite the version tag if it points to another release
	// Busy is called when the registry has all data but keeps postponing the tag, as a site does while it replicates
	// the release. The copy continues to wait if it returns true. It may be nil.
	Busy func() bool
	// SendDelta sends a delta instead of the parts if the destination is a [Registry] that has a suitable base. After
	// any error, the parts are sent.
	SendDelta bool
	// OnlyPrepared limits SendDelta to the deltas that the source has, because making one reads both releases from it.
	OnlyPrepared bool
	// KeepDeltas also copies the deltas that are attached to the release.
	KeepDeltas bool
	// Notify is called with a sentence for the user before a slow step, and when a delta is not used. It may be nil.
	Notify func(string)
}

func (o CopyOptions) notify(sentence string) {
	if o.Notify != nil {
		o.Notify(sentence)
	}
}

// Progress reports the state of a copy.
type Progress struct {
	What  string // the part being copied
	Done  int64  // bytes of all parts that are in the destination
	Total int64  // bytes of all parts
	Saved int64  // bytes that a delta saves; if it is not 0, Done and Total refer to the delta
}

// Copy copies r and its attachments to the depot to. It skips blobs that already exist, and resumes a partial blob if
// the destination supports that. The manifest keeps its digest.
func Copy(ctx context.Context, r *Release, to *Depot, o CopyOptions) (*Release, error) {
	copied, err := copyTo(ctx, r, to, o)
	if err != nil {
		return nil, fmt.Errorf("cannot copy release %s %s from %s to %s: %w", r.Document.Name, r.Document.Version,
			r.depot, to, err)
	}
	return copied, nil
}

func copyTo(ctx context.Context, r *Release, to *Depot, o CopyOptions) (*Release, error) {
	repository, err := to.repositoryFor(r.Document.Name)
	if err != nil {
		return nil, err
	}
	w, err := to.writer(ctx, repository)
	if err != nil {
		return nil, err
	}
	if err := to.checkVersionFree(ctx, repository, r, o); err != nil {
		return nil, err
	}
	c := copier{from: r, w: w, to: to, repository: repository}
	var reason error // why no delta was sent
	if o.SendDelta {
		reason = c.sendDelta(ctx, o)
	}
	if _, refused := errors.AsType[refusal](reason); refused || reason != nil && ctx.Err() != nil {
		return nil, reason // the parts would fail, too
	}
	if reason != nil && r.depot.hasParts(r) {
		o.notify(fmt.Sprintf("Sending the full image: %v.", reason))
	}
	if err := c.run(ctx, o); err != nil {
		if o.SendDelta && c.delta == nil {
			reason = cmp.Or(reason, errNoBase) // the destination has no release of this name
		}
		return nil, r.explainThin(ctx, err, reason)
	}
	copied := &Release{Bundle: r.Bundle, Manifest: r.Manifest, Document: r.Document, depot: to, repository: repository}
	copied.Bundle.Signatures, err = to.signatures(ctx, copied)
	return copied, err
}

// checkVersionFree returns ErrExists if the version already refers to another release. Hosts that run that release
// would never accept the new one, because it is not newer.
func (d *Depot) checkVersionFree(ctx context.Context, repository string, r *Release, o CopyOptions) error {
	existing, err := d.storage.manifest(ctx, repository, Tag(r.Document.Version))
	if errors.Is(err, ErrNotFound) || o.Replace {
		return nil
	}
	if err != nil {
		return err
	}
	if digest := images.DigestOf(existing); digest != r.Manifest.Digest {
		return fmt.Errorf("%w: version %s is %s there", ErrExists, r.Document.Version, digest)
	}
	return nil
}

// copier copies one release to another depot.
type copier struct {
	from       *Release
	w          writer
	to         *Depot // nil for a new archive, which cannot be queried
	repository string
	delta      *Delta // replaces the parts, and is attached to the copy; may be nil
	thin       bool   // delta replaces the SBOM, too
}

// run writes in the same order as Publish.
func (c *copier) run(ctx context.Context, o CopyOptions) error {
	r := c.from
	w := c.w
	repository := c.repository
	if c.delta == nil {
		if err := c.items(ctx, r.items(), 0, o.Progress); err != nil {
			return err
		}
	}
	if err := w.putBlob(ctx, repository, r.Manifest.Config, openBytes(r.Bundle.Document)); err != nil {
		return fmt.Errorf("cannot store release document: %w", err)
	}
	if err := c.signatures(ctx); err != nil {
		return fmt.Errorf("cannot copy signatures: %w", err)
	}
	if err := w.putManifest(ctx, repository, string(r.Manifest.Digest), release.MediaTypeManifest,
		r.Bundle.Manifest); err != nil {
		return fmt.Errorf("cannot store manifest: %w", err)
	}
	if err := c.referrers(ctx, o.KeepDeltas); err != nil {
		return fmt.Errorf("cannot copy attachments: %w", err)
	}
	for {
		err := w.putManifest(ctx, repository, Tag(r.Document.Version), release.MediaTypeManifest, r.Bundle.Manifest)
		if err == nil {
			return nil
		}
		if _, busy := errors.AsType[*busyError](err); !busy || permanent(err) || o.Busy == nil || !o.Busy() {
			return fmt.Errorf("cannot tag release: %w", err)
		}
	}
}

// item is a blob whose transfer is reported.
type item struct {
	release.Descriptor
	what string
}

// items returns the parts of r.
func (r *Release) items() (out []item) {
	for _, kind := range images.Kinds() {
		out = append(out, item{r.Manifest.Parts[kind], string(kind)})
	}
	return out
}

func sizeOf(items []item) (size int64) {
	for _, x := range items {
		size += x.Size
	}
	return size
}

// items copies blobs and reports the progress, if progress is not nil.
func (c *copier) items(ctx context.Context, items []item, saved int64, progress func(Progress)) error {
	r := c.from
	p := Progress{Total: sizeOf(items), Saved: saved}
	report := func() {
		if progress != nil {
			progress(p)
		}
	}
	for _, next := range items {
		x := next.Descriptor
		p.What = next.what
		report()
		start := p.Done
		err := c.w.putBlob(ctx, c.repository, x, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
			body, err := r.depot.streamFrom(ctx, r.repository, x, offset)
			if err != nil {
				return nil, err
			}
			p.Done = start + offset
			return &countingReader{ReadCloser: body, count: func(n int) {
				p.Done += int64(n)
				report()
			}}, nil
		})
		if err != nil {
			return fmt.Errorf("cannot copy part %s: %w", next.what, err)
		}
		p.Done = start + x.Size
		report()
	}
	return nil
}

type countingReader struct {
	io.ReadCloser
	count func(n int)
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.count(n)
	return n, err
}

// streamFrom is like stream, but starts at offset. It cannot verify the digest of a partial blob; the destination does
// that.
func (d *Depot) streamFrom(
	ctx context.Context, repository string, x release.Descriptor, offset int64,
) (io.ReadCloser, error) {
	if offset == 0 {
		return d.stream(ctx, repository, x), nil
	}
	return d.resume(ctx, repository, x, offset), nil
}

// referrers copies the manifests that refer to the release, and then updates the referrers index.
func (c *copier) referrers(ctx context.Context, keepDeltas bool) error {
	r := c.from
	all, err := r.depot.referrers(ctx, r.repository, r.Manifest.Digest)
	if err != nil {
		return err
	}
	var list []release.Descriptor
	for _, x := range all {
		data, err := r.depot.storage.manifest(ctx, r.repository, string(x.Digest))
		isDelta := x.ArtifactType == release.MediaTypeDelta || artifactType(data) == release.MediaTypeDelta
		if isDelta && !keepDeltas {
			continue
		}
		if err != nil {
			err = fmt.Errorf("cannot read attachment %s: %w", x.Digest, err)
		} else {
			err = c.manifest(ctx, string(x.Digest), data)
		}
		if err == nil {
			list = append(list, x)
		} else if !isDelta || ctx.Err() != nil { // a release is complete without its deltas
			return err
		}
	}
	if c.delta != nil {
		x, err := c.delta.put(ctx, c.w, c.repository)
		if err != nil {
			return err
		}
		list = append(list, x)
	}
	if len(list) == 0 {
		return nil
	}
	if c.to != nil {
		return c.to.listReferrers(ctx, c.w, c.repository, r.Manifest.Digest, list)
	}
	data, err := release.Index{Manifests: list}.Encode()
	if err != nil {
		return err
	}
	return c.w.putManifest(ctx, c.repository, release.ReferrersTag(r.Manifest.Digest), release.MediaTypeIndex, data)
}

// manifest copies an attachment with its blobs.
func (c *copier) manifest(ctx context.Context, reference string, data []byte) error {
	blobs, err := release.Blobs(data)
	if err != nil {
		return err
	}
	for _, x := range blobs {
		if c.thin && x.Digest == c.delta.config.SBOM.Digest {
			continue
		}
		if err := c.blob(ctx, x); err != nil {
			return err
		}
	}
	return c.w.putManifest(ctx, c.repository, reference, release.MediaTypeManifest, data)
}

func (c *copier) blob(ctx context.Context, x release.Descriptor) error {
	err := c.w.putBlob(ctx, c.repository, x, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
		return c.from.depot.streamFrom(ctx, c.from.repository, x, offset)
	})
	if err != nil {
		return fmt.Errorf("cannot copy blob %s: %w", x.Digest, err)
	}
	return nil
}

// signatures copies the signature attachment unchanged, or merges it with the signatures at the destination. It
// fails if the source has lost the signatures since the release was opened.
func (c *copier) signatures(ctx context.Context) error {
	r := c.from
	tag := release.SignatureTag(r.Manifest.Digest)
	data, err := r.depot.storage.manifest(ctx, r.repository, tag)
	if errors.Is(err, ErrNotFound) && len(r.Bundle.Signatures) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	var have []release.Signature
	if c.to != nil {
		have, err = c.to.signatures(ctx, &Release{Manifest: r.Manifest, repository: c.repository})
		if err != nil {
			return err
		}
	}
	if len(have) == 0 {
		return c.manifest(ctx, tag, data)
	}
	all := slices.Clone(have)
	for _, s := range r.Bundle.Signatures {
		if !slices.ContainsFunc(have, func(h release.Signature) bool {
			return bytes.Equal(h.Payload, s.Payload) && bytes.Equal(h.Bytes, s.Bytes)
		}) {
			all = append(all, s)
		}
	}
	if len(all) == len(have) {
		return nil
	}
	a, err := release.BuildSignatures(all)
	if err != nil {
		return err
	}
	return putAttachment(ctx, c.w, c.repository, tag, a)
}
