package depot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"roost/images"
	"roost/images/delta"
	"roost/images/frame"
	"roost/images/release"
)

// A Registry rebuilds the blobs of a release from a delta. This is an extension of the distribution API.
const (
	headerEncoder = "Roost-Delta-Encoder"   // frozen: in the response to /v2/, with the value frame.Fingerprint
	headerSchema  = "Roost-Delta-Schema"    // frozen: in that response, the newest delta.Schema; 0.4 omits it
	rebuildPath   = "/_roost/delta/rebuild" // frozen: follows the repository
)

// rebuildRequest is sent after the release document and the blobs of the delta.
type rebuildRequest struct {
	Manifest   []byte             `json:"manifest"`
	Signatures []requestSignature `json:"signatures"`
	Delta      []byte             `json:"delta"` // its manifest
}

type requestSignature struct {
	Payload []byte `json:"payload"`
	Bytes   []byte `json:"signature"`
}

func newRebuildRequest(b release.Bundle, delta []byte) rebuildRequest {
	q := rebuildRequest{Manifest: b.Manifest, Delta: delta}
	for _, s := range b.Signatures {
		q.Signatures = append(q.Signatures, requestSignature(s))
	}
	return q
}

// rebuild stores the blobs that a delta produces. It writes no manifest: the client continues with a normal push.
func (g *Registry) rebuild(w http.ResponseWriter, r *http.Request, q route) error {
	body, err := readBody(w, r, maxManifest)
	if err != nil {
		return err
	}
	d, err := g.loadRebuild(r.Context(), q.repository, body)
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "%v", err)
	}
	if g.config.Admit != nil {
		if err := g.config.Admit(d.target.Bundle); err != nil {
			return httpErrorf(http.StatusForbidden, "DENIED", "%v", err)
		}
	}
	g.serveJob(w, "rebuild from a delta", d.Target.Digest, func() error { return g.layout.rebuild(r.Context(), d) })
	return nil
}

func (g *Registry) loadRebuild(ctx context.Context, repository string, body []byte) (*Delta, error) {
	var q rebuildRequest
	if err := images.DecodeJSON(body, &q); err != nil {
		return nil, err
	}
	r, err := (&Depot{storage: g.layout}).load(ctx, repository, q.Manifest)
	if err != nil {
		return nil, err
	}
	for _, s := range q.Signatures {
		r.Bundle.Signatures = append(r.Bundle.Signatures, release.Signature(s))
	}
	return r.loadDelta(ctx, q.Delta)
}

// rebuild stores the missing blobs of a delta's target. Like any blob, each is stored only if its digest matches.
func (l *layout) rebuild(ctx context.Context, d *Delta) error {
	base, err := d.target.sibling(ctx, d.Base)
	if err != nil {
		return fmt.Errorf("cannot read the base %s: %w", d.BaseVersion, err)
	}
	if err := l.checkSpace(base.Document.Root.Size + d.Full() + d.config.BaseFrames.Growth()); err != nil {
		return err
	}
	patches := d.open(l.at(partialDirectory))
	for _, kinds := range [][]images.Kind{{images.KindRoot, images.KindVerity}, {images.KindUKI}, {images.KindLoader}} {
		f, err := base.unpack(ctx, kinds[0], l.at(partialDirectory))
		if err != nil {
			return err
		}
		for _, kind := range kinds {
			if err == nil {
				err = l.rebuildBlob(ctx, patches, kind, f, d.target.Manifest.Parts[kind])
			}
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	sbom := d.config.SBOM
	if sbom.Size == 0 || d.config.BaseSBOM.Size == 0 {
		return nil
	}
	f, err := os.Open(l.blobPath(d.config.BaseSBOM.Digest))
	if err != nil {
		return nil // the client sends an SBOM that is missing
	}
	defer f.Close()
	return l.rebuildBlob(ctx, patches, delta.KindSBOM, f, release.Descriptor{Digest: sbom.Digest, Size: sbom.Size})
}

func (l *layout) rebuildBlob(
	ctx context.Context, patches *delta.Delta, kind images.Kind, base io.ReaderAt, x release.Descriptor,
) error {
	err := l.putBlob(ctx, "", x, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
		content, err := patches.Apply(ctx, kind, base)
		if err != nil {
			return nil, err
		}
		blob := cancelable(ctx, content)
		if kind.Compressed() {
			blob = frame.Compress(blob)
		}
		if _, err := io.CopyN(io.Discard, blob, offset); err != nil {
			return nil, errors.Join(err, content.Close())
		}
		return readCloser{blob, content}, nil
	})
	if err != nil {
		return fmt.Errorf("cannot rebuild %s: %w", kind, err)
	}
	return nil
}
