package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"roost/images"
	"roost/images/delta"
	"roost/images/depot"
)

// pointRelease pins all packages to the last point release of Debian.
const pointRelease = `{package: "*", suite: trixie}`

// delta compares deltas of edge with xdelta3 and RAUC. The target has all current updates, and the base is the last
// point release of Debian, once with its own kernel and once with the target's.
func (b *bench) delta(ctx context.Context) ([]Row, error) {
	e, err := b.built(ctx)
	if err != nil {
		return nil, err
	}
	var pins []string
	for p := range e.lock.Packages() {
		if p.Suite != "trixie" && p.Name != e.lock.Kernel {
			pins = append(pins, fmt.Sprintf("{package: %q, suite: trixie}", p.Name))
		}
	}
	with, err := b.compareDeltas(ctx, deltaCase{"edge", "with a new kernel", "0.1.0", pointRelease, 25, 30})
	if err != nil {
		return with, err
	}
	without, err := b.compareDeltas(ctx,
		deltaCase{"edge", "without a new kernel", "0.2.0", strings.Join(pins, ", "), 10, 30})
	return append(with, without...), err
}

// largeDelta is the first comparison of delta for kubernetes-ceph. It compiles Kubernetes unless the cache has it.
func (b *bench) largeDelta(ctx context.Context) ([]Row, error) {
	const recipe = "kubernetes-ceph"
	if _, err := b.built(ctx); err != nil { // makes the command and the keys
		return nil, err
	}
	if err := b.buildPinned(ctx, recipe, "1.0.0", ""); err != nil {
		return nil, err
	}
	return b.compareDeltas(ctx, deltaCase{recipe, "with a new kernel", "0.1.0", pointRelease, 15, 0})
}

// deltaCase is an update to version 1.0.0 of a shipped recipe.
type deltaCase struct {
	recipe, what   string
	version, pins  string  // version and pins of the base
	share, seconds float64 // targets for the size and the time to make it; 0: none
}

func (b *bench) compareDeltas(ctx context.Context, c deltaCase) (rows []Row, err error) {
	b.say("delta of %s %s", c.recipe, c.what)
	if err := b.buildPinned(ctx, c.recipe, c.version, c.pins); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.path("delta"))) }()
	own, err := measureDelta(ctx, b.path("depot"), c.recipe+":"+c.version, c.recipe+":1.0.0", b.path("delta"))
	if err != nil {
		return nil, err
	}
	own.adaptive, err = adaptiveDownload(b.path("delta"))
	if err != nil {
		return nil, err
	}
	return own.rows(c, b.xdelta(ctx, own)), nil
}

// buildPinned locks and builds a shipped recipe with the user's cache.
func (b *bench) buildPinned(ctx context.Context, recipe, version, pins string) error {
	name := recipe + "-" + version + ".yaml"
	text := fmt.Sprintf("include: [\"roost:%s.yaml\"]\nname: %[1]s\nversion: %s\npins: [%s]\n", recipe, version, pins)
	if _, err := b.makeLock(ctx, name, text); err != nil {
		return err
	}
	build := []string{"build", b.path("recipes", name), "--source", b.source, "--keys", b.path("keys"),
		"--depot", b.path("depot")}
	if b.mirror != "" {
		build = append(build, "--mirror", b.mirror)
	}
	_, err := b.roost(ctx, io.Discard, build...)
	return err
}

// deltaFigures describes the root image, hash tree and UKI of one update.
type deltaFigures struct {
	size, full  int64 // bytes to download with and without the delta
	adaptive    int64 // bytes to download with RAUC's method
	verity      int64 // bytes of the compressed hash tree
	root        int64 // bytes of the root image
	make, apply measured
	allocated   uint64 // bytes, while applying
}

func (own deltaFigures) rows(c deltaCase, peer deltaFigures) []Row {
	const who = "xdelta3"
	share := func(f deltaFigures) float64 { return 100 * float64(f.size) / float64(own.full) }
	peerShare := peer.make.result(who)
	peerShare.Value = share(peer)
	peerShare.Note = "xdelta3 -3 of root image and UKI, plus the compressed hash tree"
	note := fmt.Sprintf("%.1f of %.1f MB; both releases have the same roostd", float64(own.size)/1e6,
		float64(own.full)/1e6)
	for _, m := range []*measured{&own.apply, &peer.apply} {
		m.took = time.Duration(float64(m.took) * 1e9 / float64(own.root))
	}
	return []Row{
		{What: "delta of " + c.recipe + " " + c.what + ", share of the download", Unit: Percent,
			Target: Target{Limit: c.share},
			Results: []Result{{Who: ours, Value: share(own), Note: note}, peerShare,
				{Who: "RAUC", Value: share(deltaFigures{size: own.adaptive}),
					Note: "a lower bound, computed with the method of RAUC's adaptive updates; RAUC is not run"}}},
		{What: "  time to make it", Unit: Seconds, Target: Target{Limit: c.seconds},
			Results: []Result{own.make.result(ours), peer.make.result(who)}},
		{What: "  time to apply it, for each GB", Unit: Seconds, Target: Target{Limit: 30},
			Results: []Result{own.apply.result(ours), peer.apply.result(who)}},
		{What: "  memory allocated to apply it", Unit: Megabytes, Target: Target{Limit: 64},
			Results: []Result{{Who: ours, Value: float64(own.allocated) / 1e6}}},
	}
}

// measureDelta makes a delta between two releases, and applies it as a host does. It leaves the parts of both
// in dir/base and dir/target.
func measureDelta(ctx context.Context, from, baseName, targetName, dir string) (f deltaFigures, err error) {
	d, err := depot.Open(ctx, from, depot.Options{})
	if err != nil {
		return f, err
	}
	defer d.Close()
	base, err1 := d.Get(ctx, baseName)
	target, err2 := d.Get(ctx, targetName)
	if err := errors.Join(err1, err2); err != nil {
		return f, err
	}
	err = errors.Join(unpackParts(ctx, base, filepath.Join(dir, "base")),
		unpackParts(ctx, target, filepath.Join(dir, "target")))
	if err != nil {
		return f, err
	}
	f.root = target.Document.Root.Size
	f.verity = target.Manifest.Parts[images.KindVerity].Size
	stop := stopwatch()
	made, err := depot.MakeDelta(ctx, base, target, depot.DeltaOptions{})
	if err != nil {
		return f, err
	}
	defer made.Close()
	f.make = stop("Roost also unpacks and verifies both releases")
	if err := made.Attach(ctx, target); err != nil {
		return f, err
	}
	patches, err := target.FetchDelta(ctx, base.Manifest.Digest, filepath.Join(dir, "layers"), func(p depot.Progress) {
		f.size = p.Total
		f.full = p.Total + p.Saved
	})
	if err != nil {
		return f, err
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	stop = stopwatch()
	for _, part := range [][2]images.Kind{
		{images.KindRoot, images.KindRoot}, {images.KindVerity, images.KindRoot}, {images.KindUKI, images.KindUKI},
	} {
		if err := applyPatch(ctx, patches, part[0], filepath.Join(dir, "base", string(part[1]))); err != nil {
			return f, err
		}
	}
	f.apply = stop("Roost also computes the hash tree and verifies the digests")
	runtime.ReadMemStats(&after)
	f.allocated = after.TotalAlloc - before.TotalAlloc
	return f, nil
}

// stopwatch measures work of this process, until the result is called.
func stopwatch() func(note string) measured {
	cpu := func() time.Duration {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	begun := time.Now()
	used := cpu()
	return func(note string) measured { return measured{took: time.Since(begun), cpu: cpu() - used, note: note} }
}

func applyPatch(ctx context.Context, d *delta.Delta, kind images.Kind, baseFile string) error {
	base, err := os.Open(baseFile)
	if err != nil {
		return err
	}
	defer base.Close()
	content, err := d.Apply(ctx, kind, base)
	if err != nil {
		return err
	}
	defer content.Close()
	if kind == images.KindRoot { // the delta verifies its root hash
		_, err := io.Copy(io.Discard, content)
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, content); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != d.Target.Part(kind).Digest.Hex() {
		return fmt.Errorf("the delta does not produce %s", kind)
	}
	return nil
}

// xdelta measures the peer on the files of measureDelta. Its window covers the entire base.
func (b *bench) xdelta(ctx context.Context, own deltaFigures) (f deltaFigures) {
	k, err := b.tools(ctx)
	if err != nil {
		return deltaFigures{make: measured{err: err}, apply: measured{err: err}}
	}
	each := fmt.Sprintf("cd /bench/delta; for f in root.erofs uki.efi; do xdelta3 -f -B %d -s base/$f ",
		min(1<<bits.Len64(uint64(own.root)), 1<<31))
	f.make = b.timed(ctx, k, "delta: xdelta3", each+"-e -3 target/$f $f.vcdiff; done")
	f.apply = b.timed(ctx, k, "applying the delta: xdelta3", each+"-d -c $f.vcdiff >/dev/null; done")
	f.size = own.verity + size(b.path("delta", "root.erofs.vcdiff")) + size(b.path("delta", "uki.efi.vcdiff"))
	return f
}
