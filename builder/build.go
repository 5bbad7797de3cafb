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

// Request specifies the recipe to build and where to publish the release.
type Request struct {
	Recipe  string         // file, or "roost:NAME" for a shipped one
	Version images.Version // release version; empty means the recipe's
	Keys    *keys.Set
	// Depot is where the release is published, see depot.ParseReference. An archive is overwritten. If it is empty,
	// the release is not published.
	Depot string

	Programs RemoteCache // cache where compiled programs are shared
}

// Result is a built release.
type Result struct {
	Release   *images.Release  `json:"release"`
	Digest    images.Digest    `json:"digest,omitempty"` // manifest digest; empty if the release was not published
	Depot     string           `json:"depot,omitempty"`
	Contents  *images.Contents `json:"-"`
	Artifacts *pack.Artifacts  `json:"-"`
}

// Build builds a release from a recipe and its lock, and publishes it. It resolves nothing: a missing or stale lock is
// an error that names the command to run.
func (w *Builder) Build(ctx context.Context, o Request) (built *Result, err error) {
	if err := errors.Join(CheckDepot(o.Depot), o.Programs.Check()); err != nil {
		return nil, err
	}
	r, l, err := w.LoadLocked(o.Recipe)
	if err != nil {
		return nil, err
	}
	if o.Version != "" {
		r.Version = o.Version
	}
	if names := lock.Omitted(r, l); len(names) > 0 {
		w.log().Warn("the image omits recommended packages that are not in its lock: run \"roost lock "+
			r.Source()+"\" to add them", "packages", strings.Join(names, " "))
	}
	b, err := w.newPipeline(r, l, o.Keys)
	if err != nil {
		return nil, err
	}
	if o.Keys.Policy() == nil {
		w.log().Warn("hosts cannot encrypt their state with this release: run \"roost keys add-policy\" and rebuild")
	}
	b.shared, err = w.openProgramCache(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.shared.Close()) }()
	var image assemble.Result
	var artifacts *pack.Artifacts
	stages, groupCtx := errgroup.WithContext(ctx)
	stages.Go(func() error { pack.LoadCRCs(w.Cache, b.store, r.Name, r.Architecture); return nil })
	stages.Go(func() error { return b.compileAll(groupCtx) })
	stages.Go(func() (err error) {
		if err := errors.Join(b.addLocalDebs(r), b.Fetch(groupCtx, r, l)); err != nil {
			return err
		}
		image, err = b.assemble(groupCtx)
		if err != nil { // waits for the compiled programs
			return err
		}
		artifacts, err = b.pack(groupCtx, image)
		return err
	})
	err = stages.Wait()
	b.initrd.Wait() // pack has already returned any error
	if err != nil {
		return nil, err
	}
	built = &Result{Release: artifacts.Release, Artifacts: artifacts, Contents: contentsOf(r, b.pinned, image)}
	if o.Depot != "" {
		built.Depot = o.Depot
		err = w.publish(ctx, o, built)
	}
	return built, err
}

// generatedFiles returns the files that the builder adds to an image: the trusted release key, the release's
// identity, its components and its kernel add-ons.
func generatedFiles(r *recipe.Recipe, l *lock.Lock, set *keys.Set) ([]recipe.File, error) {
	stamp, err := json.Marshal(map[string]any{"name": r.Name, "version": r.Version, "lock": l.Digest()})
	if err != nil {
		return nil, err
	}
	signers, err := json.Marshal(set.Signers())
	if err != nil {
		return nil, err
	}
	file := func(path string, content []byte) recipe.File {
		return recipe.File{Path: path, Mode: 0o644, Owner: "root", Group: "root", Content: content}
	}
	files := []recipe.File{
		file("/usr/lib/roost/trust/release.pub", set.TrustedPEM()),
		file("/usr/lib/roost/release.json", append(stamp, '\n')),
		file(images.SignersPath, append(signers, '\n')),
	}
	if len(r.Components)+len(r.State) > 0 {
		components, err := componentsFile(r, l)
		if err != nil {
			return nil, err
		}
		files = append(files, file(images.ComponentsPath, components))
	}
	if len(r.Ports) > 0 {
		files = append(files, file(images.PortsPath, portsFile(r)))
	}
	services, err := serviceFiles(r, file)
	if err != nil {
		return nil, err
	}
	files = append(files, services...)
	addons, err := signAddons(r, set)
	if err != nil || len(addons) == 0 {
		return files, err
	}
	list, err := json.Marshal(addons)
	return append(files, file(images.AddonsPath, append(list, '\n'))), err
}

// installed joins dpkg's package list with the digests in the lock.
func installed(r *recipe.Recipe, l *lock.Lock, list []assemble.Installed) []pack.Package {
	locked := map[string]lock.Package{}
	vendors := vendorsOf(l)
	for _, p := range l.All() {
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
			Distribution:  r.Base.Distribution,
			Origin:        originOf(locked[p.Name], vendors),
		})
	}
	return out
}

// publish signs the release and puts it into the depot.
func (w *Builder) publish(ctx context.Context, o Request, built *Result) error {
	return w.stage("publish", o.Depot, func() (err error) {
		defer func() {
			if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) || errors.Is(err, depot.ErrNoSpace) {
				err = fmt.Errorf(
					"%w; free some space or choose another --depot, then build again; the artifacts are cached", err)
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
			Attachments: map[string][]byte{}, Signer: o.Keys.Release(),
			Replaced: func(previous images.Digest) {
				w.log().Warn(fmt.Sprintf("replaced a different build of %s %s (%s) in %s; a site that has that build "+
					"refuses this one, so build with a higher --version to deploy it",
					a.Release.Name, a.Release.Version, previous, o.Depot))
			},
		}
		for kind, f := range a.Blobs() {
			publication.Parts[kind] = f.Path
			publication.Known[kind] = images.Part{Digest: f.Digest, Size: f.Size}
		}
		for mediaType, f := range map[string]pack.File{images.MediaTypeSBOM: a.SBOM,
			images.MediaTypeInToto: a.Provenance} {
			publication.Attachments[mediaType], err = os.ReadFile(f.Path)
			if err != nil {
				return fmt.Errorf("cannot read %s: %w", mediaType, err)
			}
		}
		publication.Attachments[images.MediaTypeContents], err = json.Marshal(built.Contents)
		if err != nil {
			return err
		}
		built.Digest, err = publishTo(ctx, o.Depot, publication)
		return err
	})
}

// CheckDepot checks before a build that a release can be published to ref. A user namespace bypasses the permissions
// of its user's directories, so also call it before entering one.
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
	case err != nil: // created on publishing
	case archive && info.IsDir():
		return fmt.Errorf("cannot publish to %s: it is a directory; use oci:%s to add to that depot",
			ref, to.Path)
	case archive:
		if err := depot.ArchiveOutput().Check(to.Path); err != nil {
			return fmt.Errorf("cannot publish to %s: %w", ref, err)
		}
	case !info.IsDir():
		return fmt.Errorf("cannot publish to %s: it is a file; name a directory, or use archive:FILE", ref)
	}
	if err := tryWrite(to.Path, to.Kind == depot.KindArchive); err != nil {
		return fmt.Errorf("cannot publish to %s: %w", ref, err)
	}
	return nil
}

// tryWrite creates and removes a temporary directory in the depot's directory, or in its nearest existing parent.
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

// publishTo publishes a release to the depot ref. An archive cannot be appended to, so the release is published to a
// staging directory next to it and then exported.
func publishTo(ctx context.Context, ref string, p depot.Publication) (images.Digest, error) {
	to, err := depot.ParseReference(ref)
	if err != nil {
		return "", err
	}
	if to.Kind == depot.KindArchive {
		if err := os.MkdirAll(filepath.Dir(to.Path), 0o755); err != nil {
			return "", fmt.Errorf("cannot publish to %s: %w", ref, err)
		}
		staging, err := os.MkdirTemp(filepath.Dir(to.Path), ".roost-depot-")
		if err != nil {
			return "", fmt.Errorf("cannot publish to %s: %w", ref, err)
		}
		defer os.RemoveAll(staging)
		ref = string(depot.KindLayout) + ":" + staging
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
