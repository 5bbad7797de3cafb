package depot

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"

	"roost/images"
)

// Reference locates a depot and, optionally, a release in it. The forms are
//
//	oci:DIR[:NAME[:VERSION]]                        a layout directory, as containers/image writes it
//	archive:FILE[:NAME[:VERSION]]                   a single-file archive
//	[docker://]HOST[/REPOSITORY[:VERSION|@DIGEST]]  a registry; HOST has a dot, a port or is localhost
//	/DIR, ./DIR, out/DIR, FILE …                    a path; a directory is a layout, a file an archive
//
// A single word is a path, and so is a string with a '/' whose first component is not a host. DIR:NAME is rejected,
// because it could mean HOST:PORT. On Windows, a string with a drive or a backslash is a path, too.
type Reference struct {
	Kind       Kind
	Path       string        // directory or file
	Host       string        // registry host, with port
	Repository string        // repository in a registry; "" for all
	Name       string        // release name, in a layout or archive
	Version    string        // "" for none given
	Digest     images.Digest // "" for none given
}

// Kind is the kind of a depot.
type Kind string

// The kinds of depot.
const (
	KindLayout   Kind = "oci"
	KindArchive  Kind = "archive"
	KindRegistry Kind = "registry"
	kindPath     Kind = "" // layout or archive, depending on the file type
)

// ParseReference parses a reference. It does not check that the depot exists.
func ParseReference(s string) (Reference, error) {
	r, err := parseReference(s)
	if err != nil {
		return Reference{}, fmt.Errorf("cannot parse depot reference %q: %w", s, err)
	}
	return r, nil
}

func parseReference(s string) (Reference, error) {
	if strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c == 0x7f }) {
		return Reference{}, fmt.Errorf("control character")
	}
	for _, kind := range []Kind{KindLayout, KindArchive} {
		if rest, ok := strings.CutPrefix(s, string(kind)+":"); ok {
			return parsePath(kind, rest)
		}
	}
	if strings.HasPrefix(s, "/") || strings.HasPrefix(s, "./") || strings.HasPrefix(s, "../") || s == "." || s == ".." {
		return parsePath(kindPath, s)
	}
	if rest, ok := strings.CutPrefix(s, "docker://"); ok {
		return parseRegistry(rest)
	}
	if filepath.VolumeName(s) != "" || filepath.ToSlash(s) != s { // only on Windows
		return parsePath(kindPath, s)
	}
	first, _, ok := strings.Cut(s, "/")
	switch {
	case !ok && strings.Contains(s, ":"):
		return Reference{}, errForm // DIR:NAME looks like HOST:PORT
	case !ok:
		return parsePath(kindPath, s)
	}
	if !hasHost(first) {
		return parsePath(kindPath, s)
	}
	return parseRegistry(s)
}

func parsePath(kind Kind, s string) (Reference, error) {
	drive := filepath.VolumeName(s)
	path, which, _ := strings.Cut(s[len(drive):], ":")
	path = drive + path
	if path == "" {
		return Reference{}, fmt.Errorf("no path")
	}
	r := Reference{Kind: kind, Path: path}
	if which == "" {
		return r, nil
	}
	r.Name, r.Version, _ = strings.Cut(which, ":")
	if _, err := images.ParseName(r.Name); err != nil {
		return Reference{}, err
	}
	return r, r.checkVersion()
}

// repositoryPattern is the grammar of repository names in the OCI distribution specification.
var repositoryPattern = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)

// tagPattern is the grammar of tags in the same specification.
var tagPattern = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}$`)

// hasHost reports whether s is a registry host rather than a directory, by the rule that container tools use.
func hasHost(s string) bool { return strings.ContainsAny(s, ".:") || s == "localhost" }

// hostPattern is a name or an address, with an optional port.
var hostPattern = regexp.MustCompile(`^([a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:.]+\])(:[0-9]{1,5})?$`)

var errForm = errors.New(
	"want oci:DIR, archive:FILE, a path (./DIR:NAME with a release), or HOST/REPOSITORY with a dot or port in HOST",
)

const maxRepository = 255

func validRepository(s string) bool {
	return len(s) <= maxRepository && repositoryPattern.MatchString(s)
}
func validTag(s string) bool { return tagPattern.MatchString(s) }

func parseRegistry(s string) (Reference, error) {
	host, rest, _ := strings.Cut(s, "/")
	if !hasHost(host) {
		return Reference{}, errForm
	}
	if !hostPattern.MatchString(host) {
		return Reference{}, fmt.Errorf("%q is not a valid host", host)
	}
	r := Reference{Kind: KindRegistry, Host: host}
	repository, digest, hasDigest := strings.Cut(rest, "@")
	repository, r.Version, _ = strings.Cut(repository, ":")
	r.Repository = repository
	if hasDigest {
		var err error
		r.Digest, err = images.ParseDigest(digest)
		if err != nil {
			return Reference{}, err
		}
	}
	if repository == "" && (r.Version != "" || hasDigest) {
		return Reference{}, fmt.Errorf("no repository")
	}
	if repository != "" && !validRepository(repository) {
		return Reference{}, fmt.Errorf("%q is not a valid repository name", repository)
	}
	return r, r.checkVersion()
}

// checkVersion accepts a version or its tag.
func (r Reference) checkVersion() error {
	if r.Version == "" || validTag(r.Version) {
		return nil
	}
	_, err := images.ParseVersion(r.Version)
	return err
}

// String returns the reference in a form that ParseReference reads.
func (r Reference) String() string {
	s := string(r.Kind) + ":" + r.Path
	switch r.Kind {
	case KindRegistry:
		s = "docker://" + r.Host
		if r.Repository != "" {
			s += "/" + r.Repository
		}
	case kindPath:
		s = r.Path
	}
	if r.Name != "" {
		s += ":" + r.Name
	}
	if r.Version != "" {
		s += ":" + r.Version
	}
	if r.Digest != "" {
		s += "@" + string(r.Digest)
	}
	return s
}

// Loopback reports whether the registry is on this machine. Only then is HTTP without TLS allowed by default.
func (r Reference) Loopback() bool {
	host, _, found := cutLast(r.Host, ":")
	if !found {
		host = r.Host
	}
	if host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && addr.IsLoopback()
}

// cutLast is strings.Cut around the last separator.
func cutLast(s, separator string) (before, after string, found bool) {
	i := strings.LastIndex(s, separator)
	if i < 0 {
		return "", s, false
	}
	return s[:i], s[i+len(separator):], true
}
