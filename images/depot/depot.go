package depot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"golang.org/x/sync/errgroup"

	"roost/images"
	"roost/images/download"
	"roost/images/release"
	"roost/images/stall"
)

// Errors that callers may handle.
var (
	ErrNotFound   = errors.New("not in the depot")
	ErrCorrupt    = errors.New("content does not match its digest")
	ErrIncomplete = errors.New("the depot is incomplete")
	ErrStalled    = stall.ErrStalled
	ErrDenied     = errors.New("the registry refuses access")
	ErrReadOnly   = errors.New("the depot is read-only")
	ErrNoSpace    = errors.New("no space left in the depot")
	ErrExists     = errors.New("another release has this version")
)

// Options configures access to a depot. The zero value is usable.
type Options struct {
	// for registries; nil: http.DefaultTransport with the certificates from package certificates
	Transport http.RoundTripper
	Keychain  authn.Keychain // credentials for registries; nil: none
	PlainHTTP bool           // use HTTP without TLS even if the registry is not on loopback
	Create    bool           // create the layout directory if it is missing
	Stall     time.Duration  // time without data after which a connection counts as broken; 0: 30 s
	Retries   int            // consecutive attempts without progress before giving up; 0: 5
	Pause     time.Duration  // delay before the first retry, doubled each time up to 30 s; 0: 1 s
	// Rate returns the limit of each blob transfer to or from a registry, in bytes per second; nil or 0: no limit
	Rate func() int64
}

// Depot is an open depot. It is safe for concurrent use.
type Depot struct {
	reference Reference
	storage   storage
	retry     retryPolicy
}

// storage is implemented by the three kinds of depot. A reference is a tag or a digest.
type storage interface {
	tags(ctx context.Context) ([]repoTag, error)
	manifest(ctx context.Context, repository, reference string) ([]byte, error)
	blob(ctx context.Context, repository string, d release.Descriptor, at *download.Position) (io.ReadCloser, error)
}

// writer is a storage that can be written to.
type writer interface {
	hasBlob(ctx context.Context, repository string, d release.Descriptor) (bool, error)
	putBlob(ctx context.Context, repository string, d release.Descriptor, open opener) error
	putManifest(ctx context.Context, repository, reference, mediaType string, data []byte) error
}

// destination is a storage that must be prepared before a push. prepare returns an error if the push cannot succeed.
type destination interface {
	prepare(ctx context.Context, repository string) error
}

// writer returns the storage, prepared for writing to repository, or an error if it cannot accept releases.
func (d *Depot) writer(ctx context.Context, repository string) (writer, error) {
	w, ok := d.storage.(writer)
	if !ok {
		return nil, ErrReadOnly
	}
	if to, ok := d.storage.(destination); ok {
		return w, to.prepare(ctx, repository)
	}
	return w, nil
}

// repoTag is a tag in a repository.
type repoTag struct{ repository, tag string }

// Open opens the depot that ref names; see Reference for the forms.
func Open(ctx context.Context, ref string, o Options) (*Depot, error) {
	r, err := ParseReference(ref)
	if err != nil {
		return nil, err
	}
	if r.Kind == kindPath {
		r.Kind = KindLayout
		if info, err := os.Stat(r.Path); err == nil && info.Mode().IsRegular() {
			r.Kind = KindArchive
		}
	}
	d := &Depot{reference: r, retry: newRetryPolicy(o)}
	switch r.Kind {
	case KindLayout:
		d.storage, err = openLayout(r.Path, o.Create)
	case KindArchive:
		d.storage, err = openArchive(r.Path)
	case KindRegistry:
		d.storage, err = openRemote(r, o)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open depot %s: %w", ref, err)
	}
	return d, nil
}

// Close releases the resources of the depot. Open part readers stop working.
func (d *Depot) Close() error {
	if c, ok := d.storage.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Reference returns the location of the depot.
func (d *Depot) Reference() Reference { return d.reference }

func (d *Depot) String() string { return d.reference.String() }

// Entry is one release in the listing of a depot. If Err is set, only Repository and Tag are valid.
type Entry struct {
	Repository   string         `json:"repository"`
	Tag          string         `json:"tag"`
	Name         string         `json:"name"`
	Version      images.Version `json:"version"`
	Digest       images.Digest  `json:"digest"` // manifest digest
	Created      time.Time      `json:"created"`
	Architecture string         `json:"architecture"`
	Err          error          `json:"-"` // why the release cannot be read
}

// List returns the releases in the depot, sorted by name and version, oldest first. It omits other artifacts. An
// unreadable release is listed with its error.
func (d *Depot) List(ctx context.Context) ([]Entry, error) {
	repoTags, err := d.releaseTags(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list depot %s: %w", d, err)
	}
	entries := make([]Entry, len(repoTags))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for i, p := range repoTags {
		g.Go(func() error {
			entries[i] = d.entry(gctx, p)
			return gctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return nil, fmt.Errorf("cannot list depot %s: %w", d, err)
	}
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return errors.Is(e.Err, errOtherArtifact) })
	slices.SortFunc(entries, func(a, b Entry) int {
		if c := strings.Compare(a.Repository+"\x00"+a.Name, b.Repository+"\x00"+b.Name); c != 0 {
			return c
		}
		return a.Version.Compare(b.Version)
	})
	return entries, nil
}

// releaseTags returns the tags that may refer to releases.
func (d *Depot) releaseTags(ctx context.Context) ([]repoTag, error) {
	repoTags, err := d.storage.tags(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(repoTags, func(p repoTag) bool {
		return internalTag(p.tag) || (d.reference.Name != "" && p.repository != d.reference.Name)
	}), nil
}

func (d *Depot) entry(ctx context.Context, p repoTag) Entry {
	e := Entry{Repository: p.repository, Tag: p.tag}
	data, err := d.storage.manifest(ctx, p.repository, p.tag)
	if err == nil {
		err = isRelease(data)
	}
	var r *Release
	if err == nil {
		r, err = d.load(ctx, p.repository, data)
	}
	if err != nil {
		e.Err = err
		return e
	}
	e.Name = r.Document.Name
	e.Version = r.Document.Version
	e.Architecture = r.Document.Architecture
	e.Created = r.Document.Created
	e.Digest = r.Manifest.Digest
	return e
}

// Get returns a release by digest, by version or by NAME:VERSION. With an empty reference it returns the release
// passed to Open or, if there was none, the newest release, provided that all releases have the same name.
func (d *Depot) Get(ctx context.Context, reference string) (*Release, error) {
	p, err := d.find(ctx, reference)
	if err != nil {
		what := fmt.Sprintf("release %q", reference)
		if reference == "" {
			what = "the newest release"
		}
		return nil, fmt.Errorf("cannot find %s in %s: %w", what, d, err)
	}
	data, err := d.storage.manifest(ctx, p.repository, p.tag)
	if err != nil {
		return nil, fmt.Errorf("cannot read release %s in %s: %w", strings.TrimSpace(p.repository+" "+p.tag), d, err)
	}
	r, err := d.load(ctx, p.repository, data)
	if err != nil {
		return nil, fmt.Errorf("cannot read release %s in %s: %w", p.tag, d, err)
	}
	if r.repository == "" {
		r.repository = r.Document.Name // found by digest; attachments are stored under the name
	}
	r.Bundle.Signatures, err = d.signatures(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("cannot read signatures of release %s in %s: %w", p.tag, d, err)
	}
	return r, nil
}

// find resolves a reference to a repoTag, whose tag may be a digest.
func (d *Depot) find(ctx context.Context, reference string) (repoTag, error) {
	if reference == "" {
		reference = string(d.reference.Digest)
	}
	if reference == "" {
		reference = d.reference.Version
	}
	repository := d.reference.Repository
	if d.reference.Kind != KindRegistry {
		repository = d.reference.Name
	}
	if digest, err := images.ParseDigest(reference); err == nil {
		return d.findDigest(ctx, repository, digest)
	}
	if name, version, ok := strings.Cut(reference, ":"); ok {
		if repository != "" && d.reference.Kind != KindRegistry && name != repository {
			return repoTag{}, ErrNotFound
		}
		if repository == "" {
			repository = name
		}
		reference = version
	}
	if reference != "" && repository != "" {
		return repoTag{repository, tagOf(reference)}, nil
	}
	return d.findNewest(ctx, reference)
}

// findDigest finds the repository of a digest. That matters only for a registry, where every blob belongs to a
// repository.
func (d *Depot) findDigest(ctx context.Context, repository string, digest images.Digest) (repoTag, error) {
	if repository != "" || d.reference.Kind != KindRegistry {
		return repoTag{repository, string(digest)}, nil
	}
	entries, err := d.List(ctx)
	if err != nil {
		return repoTag{}, err
	}
	for _, e := range entries {
		if e.Digest == digest {
			return repoTag{e.Repository, string(digest)}, nil
		}
	}
	return repoTag{}, ErrNotFound
}

// findNewest finds the given version under any name, or the newest version. All candidates must have the same name. If
// an unreadable release could be the match, it returns an error instead of silently choosing another.
func (d *Depot) findNewest(ctx context.Context, version string) (repoTag, error) {
	entries, err := d.List(ctx)
	if err != nil {
		return repoTag{}, err
	}
	var newest *Entry
	var damaged []Entry
	for i, e := range entries {
		switch {
		case version != "" && e.Tag != tagOf(version):
		case e.Err != nil:
			damaged = append(damaged, e)
		case newest != nil && newest.Name != e.Name:
			return repoTag{}, fmt.Errorf("the depot holds several names (%s, %s): select one with NAME:VERSION",
				newest.Name, e.Name)
		default:
			newest = &entries[i]
		}
	}
	for _, e := range damaged {
		tagged, err := images.ParseVersion(e.Tag)
		if newest == nil || err != nil || newest.Repository == e.Repository && newest.Version.Compare(tagged) < 0 {
			return repoTag{}, fmt.Errorf("%s cannot be read: %w", repoTag{e.Repository, e.Tag}.refName(), e.Err)
		}
	}
	if newest == nil {
		return repoTag{}, ErrNotFound
	}
	return repoTag{newest.Repository, newest.Tag}, nil
}
