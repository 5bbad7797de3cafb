package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"roost/builder/deb"
	"roost/images"
	"roost/images/download"
)

// Request selects the part of the archive that a snapshot covers.
type Request struct {
	Suites       []string            // codenames: trixie, trixie-updates, trixie-security
	Components   map[string][]string // by suite: main, contrib, non-free-firmware, …
	Architecture string              // Debian's name; packages for all architectures are included
	Keyring      *deb.Keyring
	Vendors      map[string]Vendor // the suites that are third-party archives; Mirror has their URLs
	Expired      bool              // accept expired release files, for deliberately frozen mirrors
}

// Vendor is a third-party archive.
type Vendor struct {
	Suite   string // the vendor's suite name; with a trailing "/", the directory of a flat archive
	Keyring *deb.Keyring
}

func (v Vendor) flat() bool { return strings.HasSuffix(v.Suite, "/") }

func (r *Request) keyring(suite string) *deb.Keyring {
	if v, vendor := r.Vendors[suite]; vendor {
		return v.Keyring
	}
	return r.Keyring
}

// directory returns the directory of a suite's release file, relative to the base URL.
func (r *Request) directory(name string) string {
	v, vendor := r.Vendors[name]
	switch {
	case !vendor:
		return path.Join("dists", name)
	case v.flat():
		return path.Clean("./" + v.Suite)
	}
	return path.Join("dists", v.Suite)
}

// Snapshot is the state of some suites at one moment, verified.
type Snapshot struct{ Suites []Suite }

// Suite is one suite of a snapshot.
type Suite struct {
	Name      string // name as requested
	Release   *deb.Release
	InRelease images.Digest // digest of the signed file, which is cached as a blob
	Signers   []deb.Signer
	FromCache bool          // the mirror was unreachable or outdated, so this is the newest cached state
	Packages  []deb.Package // packages of all components, in the order of the indexes
}

// maxInRelease limits the data that is read before its signature can be checked. Debian's largest file has 200 kB.
const maxInRelease = 16 << 20

// Snapshot fetches and verifies the suites. If the mirror is unreachable, its newest cached InRelease is verified
// again and used, and FromCache is set.
func (s *Source) Snapshot(ctx context.Context, r Request) (*Snapshot, error) {
	run := s.start()
	defer run.close()
	defer run.meter.finish()
	for _, name := range r.Suites {
		if r.keyring(name) == nil {
			return nil, errors.New("cannot take snapshot: no keyring to verify it with")
		}
	}
	result := &Snapshot{Suites: make([]Suite, len(r.Suites))}
	group, ctx := errgroup.WithContext(ctx)
	for i, name := range r.Suites {
		group.Go(func() (err error) {
			result.Suites[i], err = run.suite(ctx, r, name)
			if err != nil {
				return fmt.Errorf("cannot take snapshot of %s: %w", name, err)
			}
			return nil
		})
	}
	return result, group.Wait()
}

// suite fetches one suite. A mirror that is being updated can serve an InRelease whose indexes are gone a moment
// later, so it retries once with a new InRelease.
func (s *session) suite(ctx context.Context, r Request, name string) (Suite, error) {
	for again := false; ; again = true {
		suite, err := s.release(ctx, r, name)
		if err != nil {
			return Suite{}, err
		}
		suite.Packages, err = s.packages(ctx, r, &suite)
		if err == nil || again || suite.FromCache || !download.IsPermanent(err) {
			return suite, err
		}
		s.Log.Warn("indexes do not match the release file, fetching both again", "suite", name, "cause", err)
	}
}

// release fetches and verifies InRelease, or falls back to the newest cached one.
func (s *session) release(ctx context.Context, r Request, name string) (Suite, error) {
	if s.Offline {
		return s.newestRelease(r, name)
	}
	key := s.releaseKey(r, name)
	old, oldErr := s.cachedRelease(r, name, key)
	tries := s.Tries
	if oldErr == nil {
		tries = min(tries, 2) // there is a fallback, so do not keep offline users waiting
	}
	text, err := s.fetchRelease(ctx, r, name, tries)
	if err != nil {
		if ctx.Err() != nil || isGone(err) || oldErr != nil {
			return Suite{}, err
		}
		s.Log.Warn("mirror is unreachable, using the cached state", "suite", name, "date",
			old.Release.Date, "cause", err)
		return old, nil
	}
	suite, err := s.openRelease(r, name, text)
	if _, vendor := r.Vendors[name]; err != nil && vendor {
		return Suite{}, fmt.Errorf("%w; the archive is not used: if the vendor has a new key, update signedBy", err)
	}
	if err != nil {
		return Suite{},
			fmt.Errorf("%w; the suite is not used: try another mirror with --mirror, or a newer roost if the archive's keys have changed", err)
	}
	if oldErr == nil && suite.Release.Date.Before(old.Release.Date) {
		s.Log.Warn("mirror serves an older state than before, using the cached state", "suite", name,
			"date", old.Release.Date, "mirror", suite.Release.Date)
		return old, nil
	}
	if err := s.Cache.AddBlob(suite.InRelease, bytes.NewReader(text)); err != nil {
		return Suite{}, err
	}
	return suite, s.Cache.PutEntry(SectionReleases, key,
		func(w io.Writer) error { _, err := w.Write(text); return err })
}

// fetchRelease fetches InRelease, or Release and Release.gpg for a vendor that has no InRelease.
func (s *session) fetchRelease(ctx context.Context, r Request, name string, tries int) ([]byte, error) {
	in := r.directory(name)
	text, err := s.fetchSmall(ctx, name, path.Join(in, "InRelease"), tries)
	if _, vendor := r.Vendors[name]; !vendor || !download.IsPermanent(err) {
		return text, err
	}
	release, plainErr := s.fetchSmall(ctx, name, path.Join(in, "Release"), tries)
	if plainErr != nil {
		return nil, fmt.Errorf("%w; check the archive's url and suite: "+
			"they follow \"deb\" in the vendor's apt line", err)
	}
	signature, err := s.fetchSmall(ctx, name, path.Join(in, "Release.gpg"), tries)
	if err != nil {
		return nil, fmt.Errorf("the archive is not signed: %w; list its .deb files individually, each with its sha256",
			err)
	}
	return deb.JoinRelease(release, signature)
}

// releaseKey returns the cache key of a suite on a mirror. It includes the mirror, so that a user can switch to an
// older one.
func (s *session) releaseKey(r Request, name string) string {
	h := sha256.New()
	for _, base := range s.Mirror.Bases(name) {
		fmt.Fprintf(h, "%s\n", base.Redacted())
	}
	if v, vendor := r.Vendors[name]; vendor {
		fmt.Fprintf(h, "%s\n", v.Suite)
	}
	return name + "@" + hex.EncodeToString(h.Sum(nil))[:16]
}

// newestRelease returns the newest cached state of a suite from any mirror. Recipes may use the same name for
// different vendor archives, so for those it considers only the same URL.
func (s *session) newestRelease(r Request, name string) (newest Suite, err error) {
	if _, vendor := r.Vendors[name]; vendor {
		suite, err := s.cachedRelease(r, name, s.releaseKey(r, name))
		if isMissing(err) {
			err = errNeverSeen
		}
		return suite, err
	}
	keys, err := s.Cache.keys(SectionReleases)
	if err != nil {
		return Suite{}, err
	}
	var unusable []error
	for _, key := range keys {
		if !strings.HasPrefix(key, name+"@") {
			continue
		}
		suite, err := s.cachedRelease(r, name, key)
		if err != nil {
			unusable = append(unusable, err)
		} else if newest.Release == nil || newest.Release.Date.Before(suite.Release.Date) {
			newest = suite
		}
	}
	switch {
	case newest.Release != nil:
		return newest, nil
	case len(unusable) > 0:
		return Suite{}, errors.Join(unusable...)
	}
	return Suite{}, errNeverSeen
}

var errNeverSeen = errors.New("it is not in the cache, and --offline is set")

func (s *session) cachedRelease(r Request, name, key string) (Suite, error) {
	path, err := s.Cache.Entry(SectionReleases, key)
	if err != nil {
		return Suite{}, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return Suite{}, err
	}
	suite, err := s.openRelease(r, name, text)
	suite.FromCache = true
	return suite, err
}

// openRelease verifies the signature, and that the file belongs to the requested suite, because all suites are signed
// by the same keys.
func (s *session) openRelease(r Request, name string, text []byte) (Suite, error) {
	release, signers, err := r.keyring(name).OpenFrozen(text, s.Now())
	if err != nil {
		return Suite{}, err
	}
	if err := release.CheckFresh(s.Now()); err != nil && !r.Expired {
		return Suite{}, fmt.Errorf("%w; if the mirror is frozen on purpose, use --allow-expired", err)
	}
	suite := Suite{Name: name, Release: release, InRelease: images.DigestOf(text), Signers: signers}
	if vendor, ok := r.Vendors[name]; ok {
		s.checkVendor(vendor, suite)
		return suite, nil
	}
	if release.Codename != name && release.Suite != name {
		return Suite{}, fmt.Errorf("the release file belongs to %s (%s)", release.Codename, release.Suite)
	}
	if !slices.Contains(release.Architectures, r.Architecture) {
		return Suite{}, fmt.Errorf("it has no architecture %q, only %s", r.Architecture,
			strings.Join(release.Architectures, " "))
	}
	return suite, nil
}

// checkVendor warns, as apt does, if the suite name in a vendor's release file differs from the recipe's.
func (s *session) checkVendor(v Vendor, suite Suite) {
	r := suite.Release
	if named := []string{r.Codename, r.Suite}; !v.flat() && r.Name() != "" && !slices.Contains(named, v.Suite) {
		s.Log.Warn("an archive's suite name differs from the recipe's",
			"archive", suite.Name, "recipe", v.Suite, "release file", r.Name())
	}
}

// fetchSmall reads a file whose digest is not known in advance.
func (s *session) fetchSmall(ctx context.Context, suite, name string, tries int) (text []byte, err error) {
	var urls []*url.URL
	for _, base := range s.Mirror.Bases(suite) {
		urls = append(urls, base.JoinPath(name))
	}
	if len(urls) == 0 {
		return nil, errors.New("no mirror is configured")
	}
	err = s.readMutable(ctx, urls, tries, func(r *download.Reader) (err error) {
		text, err = io.ReadAll(io.LimitReader(r, maxInRelease+1))
		if len(text) > maxInRelease {
			return download.Permanent(fmt.Errorf("%s: it is larger than %d bytes", r.Source(), maxInRelease))
		}
		return err
	})
	return text, err
}

// packages fetches and parses the indexes of all components of a suite.
func (s *session) packages(ctx context.Context, r Request, suite *Suite) ([]deb.Package, error) {
	indexes, err := chooseIndexes(r, suite)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	parsed := map[images.Digest][]deb.Package{}
	group, ctx := errgroup.WithContext(ctx)
	for _, index := range indexes {
		group.Go(func() error {
			list, err := s.index(ctx, r, suite, index)
			mu.Lock()
			defer mu.Unlock()
			parsed[index.SHA256] = list
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	var all []deb.Package
	for _, index := range indexes {
		all = append(all, parsed[index.SHA256]...)
	}
	for i := range all {
		all[i].Suite = suite.Name
		all[i].Origin = suite.Release.Origin
	}
	return all, nil
}

// chooseIndexes returns the requested indexes of a suite.
func chooseIndexes(r Request, suite *Suite) (indexes []deb.IndexFile, err error) {
	if r.Vendors[suite.Name].flat() {
		index, ok := findIndex(suite.Release, "Packages")
		if !ok {
			return nil, errors.New("its release file lists no Packages")
		}
		return []deb.IndexFile{index}, nil
	}
	for _, component := range r.Components[suite.Name] {
		// Security suites list their components as "updates/main" and have the indexes under "main".
		stem := path.Base(component)
		if strings.Contains(component, "/") {
			stem = component
		}
		index, found := findIndex(suite.Release, path.Join(stem, "binary-"+r.Architecture, "Packages"))
		if found {
			indexes = append(indexes, index)
		}
		if suite.Release.SeparateAll {
			if index, ok := findIndex(suite.Release, path.Join(stem, "binary-all", "Packages")); ok {
				indexes = append(indexes, index)
				found = true
			}
		}
		if !found {
			return nil, fmt.Errorf(
				"it has no component %q for %s, only %s",
				component,
				r.Architecture,
				strings.Join(suite.Release.Components, " "),
			)
		}
	}
	return indexes, nil
}

// findIndex prefers the smallest form. It parses slowest, but only once: the result is cached.
func findIndex(release *deb.Release, stem string) (deb.IndexFile, bool) {
	for _, suffix := range []string{".xz", ".zst", ".bz2", ".gz", ""} {
		if index, ok := release.Indexes[stem+suffix]; ok {
			return index, true
		}
	}
	return deb.IndexFile{}, false
}

// index returns the packages of one index, from the parsed cache if it can.
func (s *session) index(ctx context.Context, r Request, suite *Suite, index deb.IndexFile) ([]deb.Package, error) {
	if list, err := s.Cache.loadParsed(index.SHA256); err == nil {
		return list, nil
	} else if !isMissing(err) {
		s.Log.Warn("parsed index is damaged, parsing again", "index", index.Path, "cause", err)
	}
	blob, err := s.fetchIndex(ctx, r, suite, index)
	if err != nil {
		return nil, err
	}
	list, unusable, err := parseIndex(blob)
	if _, vendor := r.Vendors[suite.Name]; err == nil && len(unusable) > 0 {
		if !vendor {
			return nil, fmt.Errorf("%s: %w", index.Path, unusable[0])
		}
		s.Log.Warn("an archive has packages that cannot be used",
			"archive", suite.Name, "packages", len(unusable), "cause", unusable[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", index.Path, err)
	}
	if err := s.Cache.storeParsed(index.SHA256, list); err != nil {
		s.Log.Warn("cannot cache parsed index", "index", index.Path, "cause", err)
	}
	return list, nil
}

// fetchIndex downloads an index into the cache, by hash if the archive supports it, because the plain name may already
// refer to a newer file.
func (s *session) fetchIndex(ctx context.Context, r Request, suite *Suite, index deb.IndexFile) (string, error) {
	base := r.directory(suite.Name)
	item := Item{Suite: suite.Name, Path: path.Join(base, index.Path), Size: index.Size, SHA256: index.SHA256}
	plain := s.transfer(item)
	t := plain
	if suite.Release.ByHash {
		item.Path = path.Join(base, path.Dir(index.Path), "by-hash", "SHA256", index.SHA256.Hex())
		t = s.transfer(item)
		t.name = plain.name
	}
	err := s.fetchAll(ctx, []*transfer{t})
	if t != plain && isGone(err) {
		err = s.fetchAll(ctx, []*transfer{plain})
	}
	if err != nil {
		return "", err
	}
	return s.Cache.Blob(index.SHA256)
}

// parseIndex returns the packages of an index, and an error for each unusable entry.
func parseIndex(blob string) (list []deb.Package, unusable []error, err error) {
	f, err := os.Open(blob)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	plain, err := deb.Decompress(f)
	if err != nil {
		return nil, nil, err
	}
	defer plain.Close()
	for p, err := range deb.Packages(plain) {
		var entry *deb.EntryError
		switch {
		case err == nil:
			list = append(list, p)
		case errors.As(err, &entry):
			unusable = append(unusable, err)
		default:
			return nil, nil, err
		}
	}
	return list, unusable, nil
}
