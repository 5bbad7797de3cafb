package software

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"roost/images"
	"roost/images/delta"
	"roost/images/depot"
	"roost/images/release"
	"roost/updater"
)

// Fetcher fetches releases from the site's registry and verifies them with the keys in this machine's own image.
// References are NAME@DIGEST.
type Fetcher struct {
	Registry  string            // base URL
	Transport http.RoundTripper // transport with the host's certificate
	Keys      []*ecdsa.PublicKey
	// Trusted, if set, returns the keys to use instead.
	Trusted func() []*ecdsa.PublicKey
	// Stall, Retries and Pause for a slow registry; zero selects the defaults of package depot
	Retry depot.Options
	// Rate, if set, returns the download limit in bytes per second; 0 is unlimited.
	Rate func() int64
}

// Open finds the release and verifies its signature. The update engine checks whether the release is new enough, fits,
// or failed before.
func (f *Fetcher) Open(ctx context.Context, reference string) (*updater.Source, error) {
	base, err := url.Parse(f.Registry)
	if err != nil {
		return nil, fmt.Errorf("cannot use registry %q: %w", f.Registry, err)
	}
	name, digest, ok := strings.Cut(reference, "@")
	if _, err := images.ParseDigest(digest); err != nil || !ok {
		return nil, fmt.Errorf("cannot fetch %q: want NAME@sha256:…", reference)
	}
	options := depot.Options{
		Transport: f.Transport, Stall: f.Retry.Stall, Retries: f.Retry.Retries, Pause: f.Retry.Pause, Rate: f.Rate,
	}
	site, err := depot.Open(ctx, "docker://"+base.Host+"/"+name, options)
	if err != nil {
		return nil, err
	}
	found, err := site.Get(ctx, digest)
	if err != nil {
		return nil, errors.Join(err, site.Close())
	}
	keys := f.Keys
	if f.Trusted != nil {
		keys = f.Trusted()
	}
	verified, err := release.Verify(found.Bundle, release.Policy{Keys: keys, Name: name, Force: true})
	if errors.Is(err, release.ErrWrongKey) {
		err = fmt.Errorf("%w; if the host has missed a rotation, use roost release key trust", err)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrUntrusted, err), site.Close())
	}
	return &updater.Source{
		Manifest: verified.Manifest.Digest, Release: *verified.Release,
		Open: func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
			content, _, err := found.Content(ctx, kind)
			return content, err
		},
		Delta: func(
			ctx context.Context, base images.Digest, dir string, progress updater.DeltaProgress,
		) (*delta.Delta, error) {
			return found.FetchDelta(ctx, base, dir, func(p depot.Progress) { progress(p.Done, p.Total, p.Saved) })
		},
		Close: site.Close,
	}, nil
}
