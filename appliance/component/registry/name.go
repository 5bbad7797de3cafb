package registry

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"roost/appliance/component/registry/pack"
	"roost/images"
)

// Name is a normalized image reference. It has a tag, a digest, or both.
type Name struct {
	Repository string // repository with the registry: docker.io/library/nginx
	Tag        string
	Digest     images.Digest
}

// ParseName reads a reference as the kubelet does: nginx means docker.io/library/nginx:latest.
func ParseName(text string) (Name, error) {
	ref, err := name.ParseReference(text)
	if err != nil {
		return Name{}, fmt.Errorf("%.200q is not an image name such as registry.example/shop/web:1.2", text)
	}
	host := strings.ToLower(ref.Context().RegistryStr())
	path := ref.Context().RepositoryStr()
	if host == name.DefaultRegistry {
		host = "docker.io"
	}
	if strings.HasPrefix(text, "localhost/") && host == "docker.io" { // the library reads it as a user of Docker Hub
		host = "localhost"
		path = strings.TrimPrefix(path, "localhost/")
	}
	n := Name{Repository: host + "/" + path}
	if digest, ok := ref.(name.Digest); ok {
		n.Digest = images.Digest(digest.DigestStr())
	} else {
		n.Tag = ref.Identifier()
	}
	return n, nil
}

// reference returns the last element of a manifest's URL.
func (n Name) reference() string {
	if n.Digest != "" {
		return string(n.Digest)
	}
	return n.Tag
}

func (n Name) String() string {
	if n.Digest != "" {
		return n.Repository + "@" + string(n.Digest)
	}
	return n.Repository + ":" + n.Tag
}

// Path returns the repository as it appears in the URLs of the site's registry.
func (n Name) Path() string { return strings.Replace(n.Repository, ":", "_", 1) }

// upstream returns the registry of the repository, and its name there.
func (n Name) upstream() (host, path string) {
	host, path, _ = strings.Cut(n.Repository, "/")
	return host, path
}

// isNodeLocal reports whether the registry is a different one on each node.
func (n Name) isNodeLocal() bool {
	host, _ := n.upstream()
	host, _, _ = strings.Cut(host, ":")
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && !address.IsGlobalUnicast()
}

// Endpoints of the OCI distribution specification.
const (
	manifestsEndpoint = "manifests"
	blobsEndpoint     = "blobs"
	uploadsEndpoint   = "blobs/uploads"
	tagsEndpoint      = "tags"
)

const (
	label         = `[a-z0-9]+(?:-+[a-z0-9]+)*`
	pathComponent = `[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*`
	maxRepository = 255 // bytes
)

var (
	// A release's repository has one component, so it never matches.
	routePattern = regexp.MustCompile(`^/v2/(localhost|` + label + `(?:\.` + label + `)+|` +
		label + `(?:\.` + label + `)*_[0-9]{1,5})((?:/` + pathComponent + `)+?)` +
		`/(blobs/uploads|manifests|blobs|tags)/([^/]*)$`)
	tagPattern = regexp.MustCompile(`^\w[\w.-]{0,127}$`)
)

// route is a request's path.
type route struct {
	Name
	endpoint string
}

func parseRoute(path string) (q route, ok bool) {
	m := routePattern.FindStringSubmatch(path)
	if m == nil || len(m[1])+len(m[2]) > maxRepository {
		return q, false
	}
	q.Repository = strings.Replace(m[1], "_", ":", 1) + m[2]
	q.endpoint = m[3]
	digest, err := images.ParseDigest(m[4])
	switch {
	case q.endpoint == uploadsEndpoint: // package depot validates the rest
		return q, true
	case q.endpoint == tagsEndpoint:
		return q, m[4] == "list"
	case err == nil:
		q.Digest = digest
		return q, true
	}
	q.Tag = m[4]
	return q, q.endpoint == manifestsEndpoint && tagPattern.MatchString(q.Tag)
}

// IsPackage reports whether a path belongs to the repository of a package. A push to it changes no tag.
func IsPackage(path string) bool {
	q, ok := parseRoute(path)
	return ok && strings.HasPrefix(q.Repository, pack.RepositoryPrefix)
}

// Serves reports whether a path belongs to this registry, rather than to the depot of releases.
func Serves(path string) bool {
	_, ok := parseRoute(path)
	return ok || IsReplica(path)
}
