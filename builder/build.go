package builder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/builder/assemble"
	"roost/builder/lock"
	"roost/builder/pack"
	"roost/builder/recipe"
	"roost/images"
	"roost/images/depot"
	"roost/images/keys"
)

// Order says what to build and where to.
type Order struct {
	Recipe  string         // file, or "roost:NAME" for a shipped one
	Version images.Version // of the release; the recipe's when empty
	Keys    *keys.Set
	// where the release is published, see depot.ParseReference; an archive is written anew; "" for nowhere
	Depot string

	Programs Programs // where compiled programs are shared
}

// Built is a release that was built.
type Built struct {
	Release   *images.Release  `json:"release"`
	Digest    images.Digest    `json:"digest,omitempty"` // of the manifest; empty when the release was not published
	Depot     string           `json:"depot,omitempty"`
	Contents  *images.Contents `json:"-"`
	Artifacts *pack.Artifacts  `json:"-"`
}

// Build makes a release of a recipe, from its lock, and publishes it. It resolves nothing: a lock that is missing or
// does not answer the recipe is an error that says what to run.
func (w *Workshop) Build(ctx context.Context, o Order) (built *Built, err error) {
	if err := errors.Join(CheckDepot(o.Depot), o.Programs.Check()); err != nil {
		return nil, err
	}
	r, err := w.Load(o.Recipe)
	if err != nil {
		return nil, err
	}
	if o.Version != "" {
		r.Version = o.Version
	}
	l, err := w.ReadLock(r)
	if err != nil {
		return nil, err
	}
	if names := lock.Omitted(r, l); len(names) > 0 {
		w.log().Warn("the image omits recommended packages that are not in its lock: run \"roost lock "+
			r.Source()+"\" to add them", "packages", strings.Join(names, " "))
	}
	b, err := w.begin(r, l, o.Keys)
	if err != nil {
		return nil, err
	}
	if b.shared, err = w.share(ctx, o); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.shared.Close()) }()
	var image assemble.Result
	var artifacts *pack.Artifacts
	stages, within := errgroup.WithContext(ctx)
	stages.Go(func() error { return b.compileAll(within) })
	stages.Go(func() (err error) {
		if err := errors.Join(b.takeFiles(r), b.Fetch(within, l)); err != nil {
			return err
		}
		if image, err = b.assemble(within); err != nil { // takes the compiled programs as they come
			return err
		}
		artifacts, err = b.pack(within, image)
		return err
	})
	err = stages.Wait()
	b.initrd.Wait() // pack has told what failed
	if err != nil {
		return nil, err
	}
	built = &Built{Release: artifacts.Release, Artifacts: artifacts, Contents: contentsOf(r, b.pinned, image)}
	if o.Depot != "" {
		built.Depot = o.Depot
		err = w.publish(ctx, o, built)
	}
	return built, err
}

// ownFiles are what a release holds besides packages and the recipe's files: whom it trusts, and what it is.
func ownFiles(r *recipe.Recipe, l *lock.Lock, set *keys.Set) ([]recipe.File, error) {
	public, err := set.ReleasePublicPEM()
	if err != nil {
		return nil, err
	}
	stamp, err := json.Marshal(map[string]any{"name": r.Name, "version": r.Version, "lock": l.Digest()})
	if err != nil {
		return nil, err
	}
	file := func(path string, content []byte) recipe.File {
		return recipe.File{Path: path, Mode: 0o644, Owner: "root", Group: "root", Content: content}
	}
	files := []recipe.File{
		file("/usr/lib/roost/trust/release.pub", public),
		file("/usr/lib/roost/release.json", append(stamp, '\n')),
	}
	if len(r.Components) > 0 {
		components, err := componentsFile(r, l)
		if err != nil {
			return nil, err
		}
		files = append(files, file(images.ComponentsPath, components))
	}
	return files, nil
}

// installed joins what dpkg says of the packages with the digests of the lock.
func installed(l *lock.Lock, list []assemble.Installed) []pack.Package {
	locked, vendors := map[string]lock.Package{}, vendorsOf(l)
	for p := range l.Packages() {
		locked[p.Name] = p
	}
	out := make([]pack.Package, 0, len(list))
	for _, p := range list {
		out = append(out, pack.Package{
			Name:          p.Name,
			Version:       p.Version,
			Architecture:  p.Architecture,
			Source:        p.Source,
			SourceVersion: p.SourceVer,
			Digest:        locked[p.Name].SHA256,
			Files:         p.Files,
			Origin:        originOf(locked[p.Name], vendors),
		})
	}
	return out
}

// publish signs the release and puts it into the depot.
func (w *Workshop) publish(ctx context.Context, o Order, built *Built) error {
	return w.stage("publish", o.Depot, func() (err error) {
		defer func() {
			if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, depot.ErrNoSpace) {
				err = fmt.Errorf(
					"%w; free some space there, or name another place with --depot, and build again: what was made is in the cache", err)
			}
			if errors.Is(err, depot.ErrCorrupt) {
				for _, f := range built.Artifacts.Blobs() {
					err = errors.Join(err, f.Check())
				}
			}
		}()
		a := built.Artifacts
		publication := depot.Publication{
			Document: a.Release, Parts: map[images.Kind]string{}, Known: map[images.Kind]images.Part{},
			Papers: map[string][]byte{}, Signer: o.Keys.Release(),
		}
		for kind, f := range a.Blobs() {
			publication.Parts[kind], publication.Known[kind] = f.Path, images.Part{Digest: f.Digest, Size: f.Size}
		}
		for mediaType, f := range map[string]pack.File{images.MediaTypeSBOM: a.SBOM,
			images.MediaTypeInToto: a.Provenance} {
			if publication.Papers[mediaType], err = os.ReadFile(f.Path); err != nil {
				return fmt.Errorf("cannot read %s: %w", mediaType, err)
			}
		}
		if publication.Papers[images.MediaTypeContents], err = json.Marshal(built.Contents); err != nil {
			return err
		}
		built.Digest, err = shelve(ctx, o.Depot, publication)
		return err
	})
}

// CheckDepot refuses, before the work of a build, what no release can be published to. A user namespace overrides the
// protection of its user's directories, so it has to be asked before that is entered, too.
func CheckDepot(ref string) error {
	if ref == "" {
		return nil
	}
	to, err := depot.ParseReference(ref)
	if err != nil {
		return err
	}
	if to.Kind == depot.KindRegistry {
		return nil
	}
	info, err := os.Stat(to.Path)
	switch archive := to.Kind == depot.KindArchive; {
	case err != nil: // it is made when there is a release for it
	case archive && info.IsDir():
		return fmt.Errorf("cannot publish to %s: it is a directory; name it as oci:%s to add to the depot there",
			ref, to.Path)
	case !archive && !info.IsDir():
		return fmt.Errorf("cannot publish to %s: it is a file; name it as archive:%s to have it written anew",
			ref, to.Path)
	}
	if err := tryWrite(to.Path, to.Kind == depot.KindArchive); err != nil {
		return fmt.Errorf("cannot publish to %s: %w", ref, err)
	}
	return nil
}

// tryWrite makes a directory, and removes it, where a depot is to be written: in it, or in the nearest directory above
// that there is.
func tryWrite(path string, file bool) error {
	if file {
		path = filepath.Dir(path)
	}
	for filepath.Dir(path) != path {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		path = filepath.Dir(path)
	}
	made, err := os.MkdirTemp(path, ".roost-depot-")
	if err != nil {
		return err
	}
	return os.Remove(made)
}

// shelve puts a release into the depot that ref names. An archive cannot be added to: the release is published beside
// it and exported.
func shelve(ctx context.Context, ref string, p depot.Publication) (images.Digest, error) {
	to, err := depot.ParseReference(ref)
	if err != nil {
		return "", err
	}
	if to.Kind == depot.KindArchive {
		if err := os.MkdirAll(filepath.Dir(to.Path), 0o755); err != nil {
			return "", fmt.Errorf("cannot publish to %s: %w", ref, err)
		}
		beside, err := os.MkdirTemp(filepath.Dir(to.Path), ".roost-depot-")
		if err != nil {
			return "", fmt.Errorf("cannot publish to %s: %w", ref, err)
		}
		defer os.RemoveAll(beside)
		ref = string(depot.KindLayout) + ":" + beside
	}
	d, err := depot.Open(ctx, ref, depot.Options{Create: true, Keychain: authn.DefaultKeychain})
	if err != nil {
		return "", err
	}
	defer d.Close()
	r, err := d.Publish(ctx, p)
	if err != nil {
		return "", err
	}
	if to.Kind == depot.KindArchive {
		err = depot.Export(ctx, to.Path, depot.CopyOptions{}, r)
	}
	return r.Manifest.Digest, err
}
