package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
)

// With this parameter, the request for a manifest returns a [verdict], and downloads nothing. Frozen: from hosts.
const (
	checkParameter = "check"
	withSecret     = "secret" // its value if the pod has a pull secret
)

const checkTimeout = 45 * time.Second

type verdict struct {
	Obstacle string `json:"obstacle,omitempty"`
}

// CheckPull asks the site at a base URL why a node could not pull an image now. It returns "" if the site or the
// upstream registry has the image, or if the site has no registry to ask. hasSecret is whether the pod has a pull
// secret, which is assumed to be valid.
func CheckPull(ctx context.Context, through http.RoundTripper, site, image string, hasSecret bool) (string, error) {
	n, err := ParseName(image)
	if err != nil {
		return "", err
	}
	target := site + "/v2/" + n.Path() + "/" + manifestsEndpoint + "/" + n.reference() + "?" + checkParameter + "="
	if hasSecret {
		target += withSecret
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var v verdict
	response, err := send(ctx, through, http.MethodGet, target, nil)
	if err == nil {
		defer response.Body.Close()
		err = json.NewDecoder(io.LimitReader(response.Body, maxManifest)).Decode(&v)
	}
	if err != nil && !errors.Is(err, errNotFound) {
		return "", fmt.Errorf("cannot ask the site's registry for %s: %w", n, err)
	}
	return v.Obstacle, nil
}

// obstacle returns why a node could not pull an image, or "". The text is stable, because it becomes a blocker.
func (r *Registry) obstacle(ctx context.Context, s *state, n Name, hasSecret bool) string {
	own, _ := r.files.list() // the image is then not here
	stored := s.repository(n.Repository).find(func(i *image) bool {
		isNamed := i.hasManifest(n.Digest) || slices.Contains(slices.Concat(i.Tags, i.FormerTags), n.Tag)
		return isNamed && i.isComplete() && (hasSecret || i.Source != api.ImagePrivate) &&
			(i.isIn(own) || slices.ContainsFunc(r.inventories(ctx, s.peers), i.isIn))
	})
	if stored != nil || n.isNodeLocal() { // the site cannot query a node's own registry
		return ""
	}
	switch _, err := r.resolve(ctx, endpoints(s.settings, n, nil), n, false); {
	case err == nil, hasSecret && errors.Is(err, errDenied):
		return ""
	case errors.Is(err, errUnavailable):
		return "its registry is unreachable"
	case hasSecret: // some registries hide private repositories
		return ""
	}
	return "its registry does not serve it"
}
