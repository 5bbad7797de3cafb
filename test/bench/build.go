package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/builder/archive"
	"roost/builder/distribution"
	"roost/builder/lock"
	"roost/images"
	"roost/images/depot"
)

// Recipes of the bench: the shipped one, and the same with a leaf package in its top group.
const (
	edgeRecipe = "include: [\"roost:edge.yaml\"]\nname: edge\nversion: 1.0.0\n"
	leafRecipe = "include: [\"roost:edge.yaml\"]\nname: edge\nversion: 2.0.0\npackages: [" + leafPackage + "]\n"
)

const leafPackage = "less"

// edge is the release that was built, with what peers get of it.
type edge struct {
	lock, leaf *lock.Lock
	release    *images.Release
	cold       measured
}

// path is a file of the work directory.
func (b *bench) path(elem ...string) string {
	return filepath.Join(append([]string{b.dir}, elem...)...)
}

// makeEdge builds edge cold: only the packages are cached.
func (b *bench) makeEdge(ctx context.Context) (*edge, error) {
	e := &edge{}
	if err := b.prepare(ctx, e); err != nil {
		return nil, fmt.Errorf("cannot prepare the build: %w", err)
	}
	b.say("build of edge, cold: %s", ours)
	var err error
	e.release, e.cold, err = b.roostBuild(ctx, "edge.yaml")
	if err != nil {
		return nil, err
	}
	_, err = b.unpackRelease(ctx, b.path("depot"), "ours")
	return e, err
}

// prepare makes the command, keys, locks and a cache that holds packages only.
func (b *bench) prepare(ctx context.Context, e *edge) error {
	b.say("preparing: command, keys, lock, packages")
	for _, dir := range []string{"recipes", "keys", "depot", "cold", "ours"} {
		if err := os.RemoveAll(b.path(dir)); err != nil {
			return err
		}
	}
	if err := errors.Join(os.MkdirAll(b.path("recipes"), 0o755), os.MkdirAll(b.path("ours"), 0o755)); err != nil {
		return err
	}
	if err := b.compile(ctx); err != nil {
		return err
	}
	if _, err := b.roost(ctx, nil, "keys", "init", b.path("keys"), "--name", "Bench"); err != nil {
		return err
	}
	var err error
	e.lock, err = b.makeLock(ctx, "edge.yaml", edgeRecipe)
	if err != nil {
		return err
	}
	// The second lock starts from the first, so that it differs by the leaf alone.
	if err := copyFile(b.path("recipes", "edge.lock"), b.path("recipes", "leaf.lock")); err != nil {
		return err
	}
	e.leaf, err = b.makeLock(ctx, "leaf.yaml", leafRecipe)
	if err != nil {
		return err
	}
	return b.stockPackages(ctx, e)
}

// roost runs the command under test. What it prints goes to stdout, what it says of its progress is returned.
func (b *bench) roost(ctx context.Context, stdout io.Writer, arguments ...string) (measured, error) {
	cmd := command(ctx, append([]string{b.path("roost")}, arguments...)...)
	cmd.Dir = "/"
	words := &tail{}
	cmd.Stdout = stdout
	cmd.Stderr = words
	begun := time.Now()
	if err := finish(cmd, "roost "+arguments[0]); err != nil {
		return measured{}, fmt.Errorf("%w%s", err, words)
	}
	return measured{took: time.Since(begun), cpu: processor(cmd), note: words.all()}, nil
}

// makeLock writes a recipe and locks it with the archive's present state.
func (b *bench) makeLock(ctx context.Context, name, text string) (*lock.Lock, error) {
	recipe := b.path("recipes", name)
	if err := os.WriteFile(recipe, []byte(text), 0o644); err != nil {
		return nil, err
	}
	arguments := []string{"lock", recipe}
	if b.mirror != "" {
		arguments = append(arguments, "--mirror", b.mirror)
	}
	if _, err := b.roost(ctx, io.Discard, arguments...); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(strings.TrimSuffix(recipe, ".yaml") + ".lock")
	if err != nil {
		return nil, err
	}
	return lock.Decode(data)
}

// stockPackages fetches all packages into the user's cache and links them into the cold one.
func (b *bench) stockPackages(ctx context.Context, e *edge) error {
	dir, err := archive.DefaultDir(os.Getenv)
	if err != nil {
		return err
	}
	warm, err := archive.OpenCache(dir)
	if err != nil {
		return err
	}
	defer warm.Close()
	mirror, err := archive.FindMirror(distribution.Named("debian"), b.mirror, os.Getenv, os.DirFS("/"))
	if err != nil {
		return err
	}
	var items []archive.Item
	for _, l := range []*lock.Lock{e.lock, e.leaf} {
		for _, p := range l.All() {
			items = append(items, archive.Item{Suite: p.Suite, Path: p.File, Size: p.Size, SHA256: p.SHA256})
		}
	}
	if err := (&archive.Source{Cache: warm, Mirror: mirror}).Fetch(ctx, items); err != nil {
		return err
	}
	for _, item := range items {
		blob, err := warm.Blob(item.SHA256)
		if err != nil {
			return err
		}
		if err := linkFile(blob, b.path("cold", archive.SectionBlobs, item.SHA256.Hex())); err != nil {
			return err
		}
	}
	return nil
}

// linkFile gives a file a second name, or copies it to another file system. What is there already stays.
func linkFile(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	err := os.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return copyFile(from, to)
}

func copyFile(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, content, 0o644)
}

// roostBuild builds a recipe with the cold cache, without network, and publishes the release. The note says what its
// stages took.
func (b *bench) roostBuild(ctx context.Context, recipe string, flags ...string) (*images.Release, measured, error) {
	// roost uses the sources of a checkout around its recipe, where the work directory usually is.
	outside, err := os.MkdirTemp("", "roost-bench-")
	if err != nil {
		return nil, measured{}, err
	}
	defer os.RemoveAll(outside)
	if err := os.CopyFS(outside, os.DirFS(b.path("recipes"))); err != nil {
		return nil, measured{}, err
	}
	var out bytes.Buffer
	m, err := b.roost(ctx, &out, append([]string{"build", filepath.Join(outside, recipe), "--cache", b.path("cold"),
		"--offline", "--keys", b.path("keys"), "--depot", b.path("depot"), "-o", "json"}, flags...)...)
	if err != nil {
		return nil, m, err
	}
	m.note = "stages, when they end: " + parseStages(m.note)
	var built struct {
		Release *images.Release `json:"release"`
	}
	if err := json.Unmarshal(out.Bytes(), &built); err != nil {
		return nil, m, fmt.Errorf("cannot read what roost build printed: %w", err)
	}
	return built.Release, m, nil
}

// parseStages makes "fetch 0:00, compile 0:07, …" of the lines that roost build prints at the end of each stage, which
// begin with the time since its own begin.
func parseStages(words string) string {
	var stages []string
	for line := range strings.Lines(words) {
		if f := strings.Fields(line); len(f) >= 3 && f[2] == "done:" {
			stages = append(stages, f[1]+" "+f[0])
		}
	}
	return strings.Join(stages, ", ")
}

// unpackRelease puts the parts of a depot's release where peers and machines find them: dir/uki, root, verity, loader.
func (b *bench) unpackRelease(ctx context.Context, from, dir string) (*images.Release, error) {
	d, err := depot.Open(ctx, from, depot.Options{})
	if err != nil {
		return nil, err
	}
	defer d.Close()
	r, err := d.Get(ctx, "edge:1.0.0")
	if err != nil {
		return nil, err
	}
	return r.Document, unpackParts(ctx, r, b.path(dir))
}

func unpackParts(ctx context.Context, r *depot.Release, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, kind := range images.Kinds() {
		body, _, err := r.Content(ctx, kind)
		if err != nil {
			return err
		}
		f, err := os.Create(filepath.Join(dir, string(kind)))
		if err != nil {
			return errors.Join(err, body.Close())
		}
		_, err = io.Copy(f, body)
		if err := errors.Join(err, f.Close(), body.Close()); err != nil {
			return fmt.Errorf("cannot unpack %s: %w", kind, err)
		}
	}
	return nil
}

// build compares the time to make edge, and holds its sizes against the targets.
func (b *bench) build(ctx context.Context) ([]Row, error) {
	e, err := b.built(ctx)
	if err != nil {
		return nil, err
	}
	b.say("build of edge with one leaf package more: %s", ours)
	_, leaf, err := b.roostBuild(ctx, "leaf.yaml")
	if err != nil {
		return nil, err
	}
	b.say("build of edge with nothing changed: %s", ours)
	_, same, err := b.roostBuild(ctx, "leaf.yaml")
	if err != nil {
		return nil, err
	}
	first := e.cold
	first.note = "Roost also compresses for transport, writes SBOM and provenance, signs and publishes; " +
		"peers get the initrd ready-made and do none of that; " + first.note
	cold := Row{What: "build of edge, cold, packages cached", Unit: Seconds, Target: Target{Limit: 90, Times: 2},
		Results: []Result{first.result(ours)}}
	change := Row{What: "build after one leaf package more", Unit: Seconds, Results: []Result{leaf.result(ours)}}
	none := Row{What: "build with nothing changed", Unit: Seconds, Results: []Result{same.result(ours)}}
	root := Row{What: "root image of edge, uncompressed", Unit: Megabytes, Target: Target{Limit: 450},
		Results: []Result{{Who: ours, Value: float64(e.release.Root.Size) / 1e6}}}
	uki := Row{What: "kernel image (UKI) of edge", Unit: Megabytes,
		Results: []Result{{Who: ours, Value: float64(e.release.UKI.Size) / 1e6}}}
	for _, p := range b.builders(ctx, e) {
		for row, m := range map[*Row]measured{&cold: p.cold, &change: p.leaf, &none: p.same} {
			row.Results = append(row.Results, m.result(p.who))
		}
		if p.cold.err == nil {
			root.Results = append(root.Results, Result{Who: p.who, Value: float64(p.root) / 1e6, Note: p.tree})
			uki.Results = append(uki.Results, Result{Who: p.who, Value: float64(p.uki) / 1e6})
		}
	}
	compiling, recompiling, err := b.buildInCheckout(ctx)
	if err != nil {
		return []Row{cold, change, none, root, uki}, err
	}
	checkout := func(m measured) Row {
		return Row{What: "  in a checkout, with Go's cache warm", Unit: Seconds, Results: []Result{m.result(ours)}}
	}
	return []Row{cold, checkout(compiling), change, checkout(recompiling), none, root, uki}, nil
}

// compile builds the roost command as make install does, with the programs of an image.
func (b *bench) compile(ctx context.Context) error {
	if _, err := output(ctx, "go", "run", "./builder/install", "-prefix", b.path("installed")); err != nil {
		return err
	}
	return os.Rename(b.path("installed", "bin", "roost"), b.path("roost"))
}

// buildInCheckout times a cold build and a rebuild with a roost that compiles the programs of the image.
func (b *bench) buildInCheckout(ctx context.Context) (cold, leaf measured, err error) {
	b.say("builds of edge in the checkout")
	c := &bench{dir: b.path("checkout"), source: b.source}
	defer os.RemoveAll(c.dir)
	const script = `rm -rf "$1"; mkdir -p "$1/cold"; go build -trimpath -o "$1/roost" .
		cp -al "$2/recipes" "$2/keys" "$1"; cp -al "$2/cold/blobs" "$1/cold"`
	if _, err = output(ctx, "sh", "-ec", script, "sh", c.dir, b.dir); err == nil {
		_, cold, err = c.roostBuild(ctx, "edge.yaml", "--source", b.source)
	}
	if err == nil {
		_, leaf, err = c.roostBuild(ctx, "leaf.yaml", "--source", b.source)
	}
	return cold, leaf, err
}
