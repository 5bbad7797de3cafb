package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/component/registry/pack/packtest"
	"roost/appliance/store"
	"roost/images"
	"roost/images/depot"
)

const (
	day    = 24 * time.Hour
	worker = origin + "/shop/worker:1"
)

var ann = store.Actor{Name: "operator/ann"}

// version returns a package whose web image has a shared layer, and one of its own. Each has 300 KB.
func version(t *testing.T, n byte) packtest.Package {
	layers := [][]byte{packtest.Layer(0, 300_000), packtest.Layer(n, 300_000)}
	return packtest.New(t, packtest.Spec{Version: "1.0." + string('0'+n), Images: []packtest.Image{
		{Name: web, Layers: layers, MultiPlatform: true}, {Name: worker, Extra: true},
	}})
}

func pinned(i pack.Image) string {
	return Name{Repository: must(ParseName(i.Name)).Repository, Digest: i.Digest}.String()
}

func (s *site) need(packages ...packtest.Package) {
	digests := []images.Digest{}
	for _, p := range packages {
		digests = append(digests, p.Digest)
	}
	s.needed.Store(&digests)
}

func (s *site) pushPackage(p packtest.Package) error {
	to := must(depot.Open(s.Context(), "docker://"+s.active.Load().Listener.Addr().String(), depot.Options{}))
	defer to.Close()
	return p.Push(s.Context(), to)
}

func (s *site) copyPackage(ref pack.Ref, from pack.Source) error {
	return s.active.Load().CopyPackage(s.Context(), ann, ref, from, nil)
}

func (s *site) hasPackage(p packtest.Package, want bool) {
	s.Helper()
	_, err := s.active.Load().Package(s.Context(), p.Digest)
	if (err == nil) != want || !want && !api.NotFound.In(err) {
		s.Fatalf("version %s: got %v, want it to be there: %t", p.Chart.Version, err, want)
	}
}

func (s *site) remove(digest images.Digest) error {
	for _, i := range s.list().Items {
		if i.Digest == digest {
			return s.active.Load().Delete(s.Context(), ann, i.ID)
		}
	}
	return errors.New("it is not listed")
}

// pass moves the clock, and reconciles.
func (s *site) pass(d time.Duration) {
	s.Helper()
	s.ahead.Add(int64(d))
	s.check(s.active.Load().ensure(s.Context()))
}

// uplink counts what is read from a source, and fails after a limit.
type uplink struct {
	pack.Source
	read, limit atomic.Int64 // bytes; no limit if 0
}

func (u *uplink) Manifest(ctx context.Context, repository, reference string) ([]byte, error) {
	data, err := u.Source.Manifest(ctx, repository, reference)
	u.read.Add(int64(len(data)))
	return data, err
}

func (u *uplink) Blob(ctx context.Context, repository string, b pack.Blob, offset int64) io.ReadCloser {
	data := must(io.ReadAll(u.Source.Blob(ctx, repository, b, offset)))
	end := io.Reader(strings.NewReader(""))
	if limit := u.limit.Load(); limit > 0 && u.read.Load()+int64(len(data)) > limit {
		data = data[:limit-u.read.Load()]
		end = pack.Failure(errors.New("the uplink is down"))
	}
	u.read.Add(int64(len(data)))
	return io.NopCloser(io.MultiReader(bytes.NewReader(data), end))
}

func TestPackageChangesNoTag(t *testing.T) {
	s := newSite(t)
	upstream := newImage(100)
	s.publish("shop/web:1", upstream)
	p := version(t, 1)
	s.check(s.pushPackage(p))
	s.pulls(web, "", digestOf(upstream))
	s.refuses(worker, "", 404)

	s.down.Store(true)
	for _, i := range p.Images {
		s.pulls(pinned(i), "", i.Digest)
	}
	c := s.active.Load()
	stored := must(c.Package(t.Context(), p.Digest))
	chart := must(c.OpenChart(t.Context(), stored))
	defer chart.Close()
	if got := images.DigestOf(must(io.ReadAll(chart))); got != p.Chart.Blob || stored.Chart != p.Chart {
		t.Errorf("the chart is %+v, with the digest %s", stored.Chart, got)
	}

	pushed := newImage(100)
	s.check(s.push(worker, pushed))
	if err := c.TagImages(t.Context(), ann, stored); !api.Conflict.In(err) {
		t.Errorf("with an admin's image of that name: %v", err)
	}
	s.check(s.remove(digestOf(pushed)))
	s.check(c.TagImages(t.Context(), ann, stored))
	s.pulls(worker, "", p.Images[1].Digest)
	s.awaitDownloads()
	s.pulls(web, "", digestOf(upstream))

	if err := s.push(pack.RepositoryPrefix+"feeds:1", upstream); err == nil {
		t.Error("the repository of a package accepts an image")
	}
}

func TestCopyPackage(t *testing.T) {
	s := newSite(t)
	first := version(t, 1)
	from := &uplink{Source: first}
	from.limit.Store(450_000)
	if err := s.copyPackage(first.Ref(), from); err == nil || !strings.Contains(err.Error(), "uplink is down") {
		t.Fatalf("without an uplink: %v", err)
	}
	s.pass(time.Hour)
	s.hasPackage(first, false)
	s.has()
	from.limit.Store(0)
	s.check(s.copyPackage(first.Ref(), from))
	s.check(s.copyPackage(first.Ref(), from))
	if got, want := from.read.Load(), first.Size()+first.Root().Size; got != want {
		t.Errorf("an interrupted and a repeated copy have read %d bytes of %d", got, want)
	}

	old := s.active.Load()
	next := s.addController(noUplink)
	s.check(next.ensure(t.Context()))
	old.Close()
	s.active.Store(next)
	s.hasPackage(first, true)
	s.pulls(pinned(first.Images[0]), "", first.Images[0].Digest)

	second := version(t, 2)
	from = &uplink{Source: second}
	s.check(s.copyPackage(second.Ref(), from))
	if got := from.read.Load(); got > 305_000 {
		t.Errorf("a new layer of 300,000 bytes has taken %d", got)
	}

	layer := second.Images[0].Blobs[3]
	s.check(os.Remove(next.files.path(blobDir, layer.Digest.Hex())))
	if _, err := next.Package(t.Context(), second.Digest); !strings.Contains(err.Error(), string(layer.Digest)) {
		t.Errorf("without a layer: %v", err)
	}
	s.check(s.copyPackage(second.Ref(), from))
	s.hasPackage(second, true)

	s.check(os.RemoveAll(next.files.path(blobDir, ""))) // as after a restore of the store
	s.hasPackage(second, false)
	s.check(s.copyPackage(second.Ref(), from))
	s.hasPackage(second, true)
}

// forged is a source that changes large blobs.
type forged struct{ pack.Source }

func (f forged) Blob(ctx context.Context, repository string, b pack.Blob, offset int64) io.ReadCloser {
	if b.Size < 100_000 {
		return f.Source.Blob(ctx, repository, b, offset)
	}
	return io.NopCloser(bytes.NewReader(make([]byte, b.Size-offset)))
}

func TestCopyPackageRefuses(t *testing.T) {
	s := newSite(t)
	p := version(t, 1)
	if err := s.copyPackage(version(t, 2).Ref(), p); !api.NotFound.In(err) {
		t.Errorf("a package that the source does not have: %v", err)
	}
	if err := s.copyPackage(pack.Ref{Name: "till", Digest: p.Digest}, p); !api.Invalid.In(err) {
		t.Errorf("another name: %v", err)
	}
	if err := s.copyPackage(p.Ref(), forged{p}); !errors.Is(err, errCorrupt) {
		t.Errorf("a forged layer: %v", err)
	}
	short := packtest.New(t, packtest.Spec{Images: []packtest.Image{{Name: "shop/web:1"}}})
	if err := s.copyPackage(short.Ref(), short); !api.Invalid.In(err) {
		t.Errorf("a name that is not normalized: %v", err)
	}
	s.has()
	s.check(s.copyPackage(p.Ref(), p))
}

func TestPackageQuota(t *testing.T) {
	s := newSite(t)
	s.setQuota("1MiB")
	first := version(t, 1)
	second := version(t, 2)
	third := version(t, 3)
	s.check(s.pushPackage(first))
	s.check(s.pushPackage(second))
	if err := s.pushPackage(version(t, 4)); err == nil || !strings.Contains(err.Error(), "has no space") {
		t.Errorf("a push to a full registry: %v", err)
	}
	s.need(first, second)
	s.pass(2 * day)
	from := &uplink{Source: third}
	for range 2 {
		if err := s.copyPackage(third.Ref(), from); !api.Conflict.In(err) || s.active.Load().Full() == nil {
			t.Fatalf("in a full registry: %v", err)
		}
	}
	if got := from.read.Load(); got > 3000 {
		t.Errorf("two refused copies have read %d bytes", got)
	}

	s.need(second)
	if err := s.copyPackage(third.Ref(), from); !api.Conflict.In(err) {
		t.Fatalf("a package that was just needed has made room: %v", err)
	}
	s.pass(day + time.Hour)
	s.check(s.copyPackage(third.Ref(), from))
	s.hasPackage(first, false)
	s.hasPackage(second, true)
	s.hasPackage(third, true)
}

func TestPackageRetention(t *testing.T) {
	s := newSite(t)
	first := version(t, 1)
	second := version(t, 2)
	s.check(s.pushPackage(first))
	s.check(s.pushPackage(second))
	s.pass(8 * day) // the applications are unknown
	s.hasPackage(first, true)
	if err := s.remove(first.Digest); err == nil {
		t.Error("a package that may be needed was deleted")
	}

	s.need(first, second)
	s.pass(2 * time.Hour)
	for _, digest := range []images.Digest{first.Digest, first.Images[0].Digest} {
		if err := s.remove(digest); !api.Conflict.In(err) {
			t.Errorf("the deletion of what an application needs: %v", err)
		}
	}
	s.need(second)
	s.use(pinned(first.Images[0]))
	s.pass(6 * day)
	s.hasPackage(first, true)
	s.pass(2 * day)
	s.hasPackage(first, false)
	s.hasPackage(second, true)
	s.down.Store(true)
	s.pulls(pinned(first.Images[0]), "", first.Images[0].Digest)
	s.use()
	s.pass(8 * day)
	s.pass(8 * day) // the pull may have been recorded late
	s.has(pinned(second.Images[0]), pinned(second.Images[1]), second.Ref().Repository()+"@"+string(second.Digest))

	s.need()
	s.check(s.remove(second.Digest))
	s.has()
	if left := must(s.active.Load().files.list()); len(left) > 0 {
		t.Errorf("files remain: %v", left)
	}
}

// TestPushedImageOutlivesPackage: an admin pushes the same image before or after a package has brought it.
func TestPushedImageOutlivesPackage(t *testing.T) {
	s := newSite(t)
	s.need()
	p := packtest.New(t, packtest.Spec{Images: []packtest.Image{{Name: web}, {Name: worker}}})
	push := func(i pack.Image) {
		n := must(ParseName(i.Name))
		d := must(depot.Open(t.Context(), "docker://"+s.active.Load().Listener.Addr().String(), depot.Options{}))
		to := must(d.Repository(t.Context(), n.Path()))
		for _, b := range i.Blobs[1:] {
			s.check(to.PutBlob(t.Context(), b, func(ctx context.Context, offset int64) (io.ReadCloser, error) {
				return p.Blob(ctx, "", b, offset), nil
			}))
		}
		manifest := must(p.Manifest(t.Context(), "", string(i.Digest)))
		s.check(to.PutManifest(t.Context(), n.Tag, i.Blobs[0].MediaType, manifest))
	}
	push(p.Images[0])
	s.check(s.pushPackage(p))
	push(p.Images[1])
	s.pass(8 * day)
	s.has(web, worker)
}

func TestRestorePackage(t *testing.T) {
	s := newSite(t)
	p := version(t, 1)
	s.check(s.pushPackage(p))
	from := s.active.Load()
	restored := &site{T: t, upstream: s.upstream}
	restored.start()
	restored.need()
	restored.pass(30 * day)
	for repository, contents := range must(from.Pushed(t.Context())) {
		restored.hasPackage(p, false)
		in := Restoration{Repository: repository, Saved: must(ParseContents(must(json.Marshal(contents))))}
		in.Fetch = func(missing map[string]File, store func(File, io.Reader) error) (err error) {
			for _, f := range missing {
				content := must(from.Open(t.Context(), f))
				err = errors.Join(err, store(f, content), content.Close())
			}
			return err
		}
		s.check(restored.active.Load().Restore(t.Context(), in))
		restored.pass(time.Hour)
	}
	restored.hasPackage(p, true)
	restored.pulls(pinned(p.Images[0]), "", p.Images[0].Digest)
	restored.pass(8 * day)
	restored.has()
}
