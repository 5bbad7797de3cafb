package depot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"roost/images"
	"roost/images/delta"
	"roost/images/filesystem"
	"roost/images/release"
)

// Delta is a delta between two releases. Its blobs are streamed on demand.
type Delta struct {
	*release.Delta
	manifest []byte
	config   delta.Config
	target   *Release
	options  DeltaOptions // used while the delta is being made
	// the location of the blobs
	depot      *Depot
	repository string
	temporary  string // directory that Close removes; may be empty
}

// Close deletes the temporary files of a delta from MakeDelta.
func (d *Delta) Close() error { return os.RemoveAll(d.temporary) }

// Full returns the number of bytes that the delta replaces.
func (d *Delta) Full() int64 {
	size := d.config.SBOM.Size
	for _, x := range d.target.Manifest.Parts {
		size += x.Size
	}
	return size
}

// deltas returns the deltas that the depot of r has for it. It omits those that this program cannot use.
func (r *Release) deltas(ctx context.Context) (found []*Delta, err error) {
	list, err := r.depot.referrers(ctx, r.repository, r.Manifest.Digest)
	if err != nil {
		return nil, err
	}
	for _, x := range list {
		manifest, err := r.depot.storage.manifest(ctx, r.repository, string(x.Digest))
		if err != nil {
			return nil, err
		}
		if d, err := r.loadDelta(ctx, manifest); err == nil {
			found = append(found, d)
		}
	}
	return found, nil
}

// loadDelta reads the config of a delta's manifest from the depot of r.
func (r *Release) loadDelta(ctx context.Context, manifest []byte) (*Delta, error) {
	m, err := release.ParseDelta(manifest)
	if err != nil {
		return nil, err
	}
	if m.Target.Digest != r.Manifest.Digest {
		return nil, fmt.Errorf("the delta is for release %s", m.Target.Digest)
	}
	data, err := r.depot.readSmall(ctx, r.repository, m.Config, images.MaxDocument)
	if err != nil {
		return nil, err
	}
	d := &Delta{Delta: m, manifest: manifest, target: r, depot: r.depot, repository: r.repository}
	d.config, err = delta.ParseConfig(data)
	return d, err
}

// deltaFrom returns the delta with the given base, or nil.
func deltaFrom(deltas []*Delta, base images.Digest) *Delta {
	if i := slices.IndexFunc(deltas, func(d *Delta) bool { return d.Base == base }); i >= 0 {
		return deltas[i]
	}
	return nil
}

// layers returns the layers of the given patches, or of all patches.
func (d *Delta) layers(kinds ...images.Kind) (out []item) {
	if kinds == nil {
		kinds = slices.Sorted(maps.Keys(d.Patches))
	}
	for _, kind := range kinds {
		for _, x := range d.Patches[kind] {
			out = append(out, item{x, "delta from " + string(d.BaseVersion)})
		}
	}
	return out
}

// open prepares the delta for use. scratch is the directory for temporary files.
func (d *Delta) open(scratch string) *delta.Delta {
	patch := func(ctx context.Context, kind images.Kind) (io.ReadCloser, error) {
		var readers []io.Reader
		var all closers
		for _, x := range d.Patches[kind] {
			layer := d.depot.stream(ctx, d.repository, x) // opened by its first read
			readers = append(readers, layer)
			all = append(all, layer)
		}
		return readCloser{io.MultiReader(readers...), all}, nil
	}
	return &delta.Delta{Config: d.config, Target: d.target.Document, Patch: patch, Scratch: scratch}
}

type readCloser struct {
	io.Reader
	io.Closer
}

type closers []io.Closer

func (all closers) Close() (err error) {
	for _, c := range all {
		err = errors.Join(err, c.Close())
	}
	return err
}

// put stores the delta, and returns its entry for the referrers index.
func (d *Delta) put(ctx context.Context, w writer, repository string) (release.Descriptor, error) {
	x := release.Descriptor{MediaType: release.MediaTypeManifest, Digest: images.DigestOf(d.manifest),
		Size: int64(len(d.manifest)), ArtifactType: release.MediaTypeDelta}
	return x, d.copier(w, repository).manifest(ctx, string(x.Digest), d.manifest)
}

// copier returns a copier whose source is the location of the delta's blobs.
func (d *Delta) copier(w writer, repository string) *copier {
	return &copier{from: &Release{depot: d.depot, repository: d.repository}, w: w, repository: repository}
}

// Attach stores the delta in the depot of r, which is a copy of its target.
func (d *Delta) Attach(ctx context.Context, r *Release) error {
	w, err := r.depot.writer(ctx, r.repository)
	var x release.Descriptor
	if err == nil {
		x, err = d.put(ctx, w, r.repository)
	}
	if err == nil {
		err = r.depot.listReferrers(ctx, w, r.repository, d.Target.Digest, []release.Descriptor{x})
	}
	if err != nil {
		return fmt.Errorf("cannot store the delta in %s: %w", r.depot, err)
	}
	return nil
}

// Export writes an archive with the target release, in which the delta replaces the parts. Only a registry that has
// the base can import it.
func (d *Delta) Export(ctx context.Context, file string) error {
	if err := export(ctx, file, CopyOptions{}, []copier{{from: d.target, delta: d, thin: true}}); err != nil {
		return fmt.Errorf("cannot export to %s: %w", file, err)
	}
	return nil
}

// FetchDelta downloads the patches that a host needs to update from the release base to r. It stores them in the layout
// directory dir, and resumes an earlier download. It returns nil if the depot has no such delta, and makes none.
func (r *Release) FetchDelta(
	ctx context.Context, base images.Digest, dir string, progress func(Progress),
) (*delta.Delta, error) {
	deltas, err := r.deltas(ctx)
	d := deltaFrom(deltas, base)
	if d == nil && err == nil {
		d, err = r.demandDelta(ctx, base)
	}
	if d == nil {
		return nil, err
	}
	layers := d.layers(images.KindRoot, images.KindUKI)
	parts := r.Manifest.Parts
	size := sizeOf(layers)
	full := parts[images.KindRoot].Size + parts[images.KindVerity].Size + parts[images.KindUKI].Size
	if size >= full {
		return nil, fmt.Errorf("the delta has %d bytes, the full image %d", size, full)
	}
	l, err := openLayout(dir, true)
	if err == nil {
		// The caller stores the base's UKI and the new one, and the delta expands the former.
		err = l.checkSpace(size + 3*r.Document.UKI.Size + d.config.BaseFrames.Growth())
	}
	if err == nil {
		err = d.copier(l, "").items(ctx, layers, full-size, progress)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot download the delta: %w", err)
	}
	d.depot = &Depot{storage: l}
	return d.open(dir), nil
}

// headroom is the least number of bytes that work with a delta leaves free for the other users of a file system.
const headroom = 256 << 20

// checkSpace returns ErrNoSpace unless the file system can spare size bytes.
func (l *layout) checkSpace(size int64) error {
	total, free, err := filesystem.Space(l.path)
	if err != nil {
		return err
	}
	// The kubelet evicts pods below 15 %. The upper limit is for the large disks of build computers.
	reserve := min(max(headroom, total*15/100), 32*headroom)
	if free-reserve < size {
		return fmt.Errorf("%w: a delta needs %d MiB, and %d MiB are free", ErrNoSpace, (size+reserve)>>20, free>>20)
	}
	return nil
}

// unpack writes the content of a part to a file in dir that has no name.
func (r *Release) unpack(ctx context.Context, kind images.Kind, dir string) (*os.File, error) {
	content, _, err := r.Content(ctx, kind)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	f, err := filesystem.CreateUnnamed(dir)
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(f, cancelable(ctx, content)); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot unpack %s of %s: %w", kind, r.Document.Version, err), f.Close())
	}
	return f, nil
}

// cancelable makes reads from r fail once ctx is done. Reads from a layout directory would not.
func cancelable(ctx context.Context, r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if err := context.Cause(ctx); err != nil {
			return 0, err
		}
		return r.Read(p)
	})
}

// sibling returns another release from the repository of r, without its signatures.
func (r *Release) sibling(ctx context.Context, digest images.Digest) (*Release, error) {
	manifest, err := r.depot.storage.manifest(ctx, r.repository, string(digest))
	if err != nil {
		return nil, err
	}
	return r.depot.load(ctx, r.repository, manifest)
}
