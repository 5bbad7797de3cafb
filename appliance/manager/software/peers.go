package software

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"roost/appliance/store"
	"roost/images/depot"
)

// Peers is a client for the depots of the site's other controllers.
type Peers struct {
	Self      string            // this controller's URL, as in the site record
	Transport http.RoundTripper // transport with the certificate of this controller's host
	Retry     depot.Options     // Stall, Retries and Pause; by default an unreachable controller fails within seconds
	// ReplicaTimeout is how long a push waits for a second controller before the client must retry; 20 s when zero.
	ReplicaTimeout time.Duration
}

// others returns the URLs of the other controllers. A nil *Peers has none.
func (p *Peers) others(tx *store.Tx) []string {
	site := store.Sites().Get(tx, "site")
	if p == nil || site == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(site.Controllers), func(c string) bool { return c == p.Self })
}

// open opens a controller's repository for one release name.
func (p *Peers) open(ctx context.Context, controller, name string) (*depot.Depot, error) {
	base, err := url.Parse(controller)
	if err != nil {
		return nil, fmt.Errorf("cannot use controller %q: %w", controller, err)
	}
	return depot.Open(ctx, "docker://"+base.Host+"/"+name, depot.Options{
		Transport: p.Transport, Stall: cmp.Or(p.Retry.Stall, 5*time.Second), Retries: cmp.Or(p.Retry.Retries, 1),
		Pause: cmp.Or(p.Retry.Pause, 200*time.Millisecond),
	})
}

// get returns a controller's copy of a release, or [depot.ErrNotFound] unless it is complete; the tag is written last.
func (p *Peers) get(ctx context.Context, from *depot.Depot, r *store.Release) (*depot.Release, error) {
	found, err := from.Get(ctx, string(r.Version))
	if err == nil && found.Manifest.Digest != r.Digest {
		err = fmt.Errorf("version %s is another release in %s: %w", r.Version, from, depot.ErrNotFound)
	}
	return found, err
}

// has reports whether a controller has a release. An error means that the controller is unreachable.
func (p *Peers) has(ctx context.Context, controller string, r *store.Release) (bool, error) {
	from, err := p.open(ctx, controller, r.Name)
	if err != nil {
		return false, err
	}
	_, err = p.get(ctx, from, r)
	if errors.Is(err, depot.ErrNotFound) {
		return false, from.Close()
	}
	return err == nil, errors.Join(err, from.Close())
}
