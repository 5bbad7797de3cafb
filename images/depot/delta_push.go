package depot

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"roost/images/delta"
	"roost/images/frame"
)

// maxShare is the size, in percent of the blobs that it replaces, above which a delta is not sent.
const maxShare = 70

// sendDelta makes the destination rebuild the parts from a delta, and sets c.delta if it has done so. An error is the
// reason why not. It does nothing if the destination has no other release of the same name.
func (c *copier) sendDelta(ctx context.Context, o CopyOptions) error {
	to, ok := c.w.(*remote)
	if !ok {
		return nil
	}
	bases, err := c.bases(ctx)
	if err != nil || len(bases) == 0 {
		return err
	}
	_, header, err := to.get(ctx, request{method: http.MethodGet, repository: c.repository, want: []int{http.StatusOK}},
		maxManifest)
	if err != nil {
		return err
	}
	encoder := header.Get(headerEncoder)
	if encoder == "" {
		return errors.New("the site runs a release that does not support deltas")
	}
	d, err := c.chooseDelta(ctx, bases, encoder, header.Get(headerSchema) == "", o)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := c.checkDelta(ctx, d, encoder); err != nil {
		return err
	}
	if d.temporary != "" && c.from.depot.reference.Kind == KindLayout {
		_ = d.Attach(ctx, c.from) // only saves time for the next push, and the depot may be read-only
	}
	if err := d.copier(to, c.repository).items(ctx, d.layers(), d.Full()-d.Size(), o.Progress); err != nil {
		return err
	}
	o.notify("Sent the delta. The site is rebuilding the release.")
	if err := c.rebuild(ctx, to, d); errors.Is(err, ErrDenied) {
		return refusal{err}
	} else if err != nil {
		return err
	}
	c.delta = d // its blobs are at the destination, so they are not read again
	return nil
}

// refusal means that the destination does not accept the release in any form.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// bases returns the releases of the destination that can be the base of a delta, newest first. It returns none if the
// destination has the release itself.
func (c *copier) bases(ctx context.Context) ([]Entry, error) {
	entries, err := c.to.List(ctx)
	if slices.ContainsFunc(entries, func(e Entry) bool { return e.Digest == c.from.Manifest.Digest }) {
		return nil, nil
	}
	slices.Reverse(entries)
	return slices.DeleteFunc(entries, func(e Entry) bool {
		return e.Repository != c.repository || e.Architecture != c.from.Document.Architecture
	}), err
}

var (
	errEncoder = errors.New("the site's release compresses images differently")
	errNoBase  = errors.New("has none of the site's releases, and no delta from one")
)

// chooseDelta returns the delta for the first base for which the source has one, or can make one. dense is whether
// the destination reads only that schema.
func (c *copier) chooseDelta(
	ctx context.Context, bases []Entry, encoder string, dense bool, o CopyOptions,
) (*Delta, error) {
	prepared, err := c.from.deltas(ctx)
	if err != nil {
		return nil, err
	}
	prepared = slices.DeleteFunc(prepared, func(d *Delta) bool { return dense && d.config.Schema != delta.Dense })
	for _, e := range bases {
		if d := deltaFrom(prepared, e.Digest); d != nil {
			return d, nil
		}
		if o.OnlyPrepared {
			continue
		}
		base, err := c.from.sibling(ctx, e.Digest)
		switch {
		case errors.Is(err, ErrNotFound):
			continue
		case err != nil:
			return nil, err
		case encoder != frame.Fingerprint:
			return nil, errEncoder
		}
		if config, err := newDeltaConfig(ctx, delta.Dense, c.from); err != nil || config.Encoder != encoder {
			return nil, cmp.Or(err, errEncoder)
		}
		o.notify(fmt.Sprintf("Making a delta from %s %s.", e.Name, e.Version))
		return MakeDelta(ctx, base, c.from, DeltaOptions{Dense: dense})
	}
	return nil, fmt.Errorf("%s %w", c.from.depot, errNoBase)
}

// checkDelta returns an error if the destination cannot use a delta, or if it saves too little. Blobs that an earlier
// attempt has sent count on neither side.
func (c *copier) checkDelta(ctx context.Context, d *Delta, encoder string) error {
	if d.config.Encoder != encoder {
		return errEncoder
	}
	var missing [2]int64
	for i, items := range [][]item{d.layers(), c.from.items()} {
		for _, x := range items {
			has, err := c.w.hasBlob(ctx, c.repository, x.Descriptor)
			if err != nil {
				return err
			}
			if !has {
				missing[i] += x.Size
			}
		}
	}
	if missing[0]*100 > missing[1]*maxShare && c.from.depot.hasParts(c.from) {
		return fmt.Errorf("a delta would save less than %d %%", 100-maxShare)
	}
	return nil
}

// rebuild asks the destination to rebuild the parts, and waits for the result.
func (c *copier) rebuild(ctx context.Context, to *remote, d *Delta) error {
	r := c.from
	if err := to.putBlob(ctx, c.repository, r.Manifest.Config, openBytes(r.Bundle.Document)); err != nil {
		return err
	}
	if err := d.copier(to, c.repository).blob(ctx, d.Config); err != nil {
		return err
	}
	body, err := json.Marshal(newRebuildRequest(r.Bundle, d.manifest))
	if err != nil {
		return err
	}
	for n := 1; ; n++ {
		result, err := to.runJob(ctx, request{
			method: http.MethodPost, repository: c.repository, path: c.repository + rebuildPath,
			header: http.Header{"Content-Type": {"application/json"}},
			body:   bytes.NewReader(body), length: int64(len(body)),
		})
		if err == nil && result.Error != "" {
			return fmt.Errorf("the site cannot apply the delta: %s", result.Error)
		}
		if err == nil || permanent(err) || ctx.Err() != nil || n > to.retry.retries {
			return err
		}
		if err := to.retry.wait(ctx, n, err); err != nil {
			return err
		}
	}
}
