package depot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"roost/images"
	"roost/images/delta"
)

// hasParts reports whether the depot has the root image of r. An archive from Delta.Export does not.
func (d *Depot) hasParts(r *Release) bool {
	a, ok := d.storage.(*archive)
	return !ok || a.blobs[r.Manifest.Parts[images.KindRoot].Digest] != section{}
}

// OnlyDelta returns the delta that replaces the parts and the SBOM of r in an archive from [Delta.Export], or nil.
func (r *Release) OnlyDelta(ctx context.Context) *Delta {
	if r.depot.hasParts(r) {
		return nil
	}
	if deltas, _ := r.deltas(ctx); len(deltas) > 0 {
		return deltas[0]
	}
	return nil // the archive is damaged, which reading a part reports
}

// Verify checks the patches of the given parts, or all patches, against their digests.
func (d *Delta) Verify(ctx context.Context, kinds ...images.Kind) error {
	for _, x := range d.layers(kinds...) {
		if _, err := d.depot.readSmall(ctx, d.repository, x.Descriptor, x.Size); err != nil {
			// not wrapped, because the advice for a damaged depot does not apply
			return fmt.Errorf("the archive is damaged: %v; copy the file again, or write a new one with "+
				"roost release delta", err)
		}
	}
	return nil
}

// SBOM returns the SBOM of the delta's target, or nil if base is not the SBOM that the delta was made from.
func (d *Delta) SBOM(ctx context.Context, base []byte) ([]byte, error) {
	if images.DigestOf(base) != d.config.BaseSBOM.Digest {
		return nil, nil
	}
	if err := d.Verify(ctx, delta.KindSBOM); err != nil {
		return nil, err
	}
	content, err := d.open("").Apply(ctx, delta.KindSBOM, bytes.NewReader(base))
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(&verifier{r: content, digest: d.config.SBOM.Digest, size: d.config.SBOM.Size, hash: sha256.New()})
}

// MissingImage returns the error for an operation that needs the content which the delta replaces.
func (d *Delta) MissingImage() error {
	return fmt.Errorf("%s, which roost release push imports into a site, without --full; for anything else, use the "+
		"depot that it was made from, or a full archive", d.describe())
}

// MissingBase returns the error for a site whose depot does not have the base.
func (d *Delta) MissingBase() error {
	return fmt.Errorf("%s (%s), and that release is not in the site's depot; push it first, even if the hosts run "+
		"it, or use a full archive", d.describe(), d.Base)
}

func (d *Delta) describe() string {
	return fmt.Sprintf("the archive contains only a delta from %s %s", d.target.Document.Name, d.BaseVersion)
}

// explainThin replaces the error of a copy from an archive that has only a delta. reason is why the delta was not
// used, or nil if the copy did not try it.
func (r *Release) explainThin(ctx context.Context, err, reason error) error {
	if !errors.Is(err, ErrIncomplete) {
		return err
	}
	d := r.OnlyDelta(ctx)
	if d == nil {
		return err
	}
	switch damage := d.Verify(ctx); {
	case damage != nil:
		return damage
	case reason == nil:
		return d.MissingImage()
	case errors.Is(reason, errNoBase):
		return d.MissingBase()
	}
	// not wrapped, because the archive is not damaged
	return fmt.Errorf("%s: %v; use a full archive, which roost release copy writes from the original depot",
		d.describe(), reason)
}
