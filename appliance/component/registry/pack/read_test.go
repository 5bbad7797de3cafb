package pack_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/component/registry/pack"
	"roost/appliance/component/registry/pack/packtest"
	"roost/images"
	"roost/images/depot"
)

func sampleImages() []packtest.Image {
	return []packtest.Image{
		{Name: "a.example/db:1"}, {Name: "a.example/web:1", MultiPlatform: true},
		{Name: "b.example:5000/job:2", Extra: true},
	}
}

// edited is a package with another index.
type edited struct {
	pack.Source
	index []byte
}

func (e edited) Manifest(context.Context, string, string) ([]byte, error) { return e.index, nil }

func (e edited) read(t testing.TB) (*pack.Package, error) {
	return pack.Read(t.Context(), e, pack.Ref{Digest: images.DigestOf(e.index)})
}

// TestDigest freezes the format, and shows that the order of the images does not matter.
func TestDigest(t *testing.T) {
	const want = "feeds@sha256:ba8d15a63b33edbd0d7df83f439de206f68b46f31df1925309bb3305de045cc5"
	for seed := range uint64(10) {
		list := sampleImages()
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(list), reflect.Swapper(list))
		draft := pack.NewDraft(pack.Chart{Name: "feeds", Version: "1.0.0"}, []byte("archive"))
		for _, i := range list {
			image := pack.Image{Name: i.Name, Extra: i.Extra}
			if err := draft.AddImage(t.Context(), image, i.Origin(), []string{"linux/amd64"}); err != nil {
				t.Fatal(err)
			}
		}
		p, err := draft.Finish(t.Context())
		if err != nil || p.Ref().String() != want {
			t.Fatalf("seed %d: got %+v, %v", seed, p.Ref(), err)
		}
	}
}

func TestPlatforms(t *testing.T) {
	digests := map[images.Digest]bool{}
	for _, test := range []struct {
		multi     bool
		platforms string
		want      string // number of blobs, or the error
	}{
		{true, "linux/amd64", "4"}, {true, "linux/arm64/v8", "4"}, {true, "linux/arm64 linux/amd64", "6"},
		{true, "linux/s390x", `it is for "linux/amd64, linux/arm64", not for linux/s390x`},
		{false, "linux/amd64", "3"}, {false, "linux/amd64 linux/arm64", "not for linux/arm64"},
	} {
		i := packtest.Image{Name: "a.example/web:1", MultiPlatform: test.multi}
		draft := pack.NewDraft(pack.Chart{Name: "feeds", Version: "1"}, nil)
		err := draft.AddImage(t.Context(), pack.Image{Name: i.Name}, i.Origin(), strings.Fields(test.platforms))
		got := fmt.Sprint(err)
		if p, _ := draft.Finish(t.Context()); err == nil {
			got = fmt.Sprint(len(p.Images[0].Blobs))
			if digests[p.Digest] || p.Images[0].Digest != i.Origin().Root.Digest {
				t.Errorf("%s: the package must get another digest, and the image keep its own", test.platforms)
			}
			digests[p.Digest] = true
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestReadRefuses(t *testing.T) {
	p := packtest.New(t, packtest.Spec{Images: sampleImages()})
	db := p.Images[0].Blobs[0]
	dbEntry := fmt.Sprintf(`"mediaType":%q,"digest":%q`, db.MediaType, db.Digest)
	for _, test := range []struct{ old, next, want string }{
		{pack.ArtifactType, "other", "not a package"},
		{"a.example/db:1", "a.example/web:1", "repeated"},
		{"a.example/db:1", "a.example/db", "not a valid name"},
		{"a.example/db:1", `a.example/db:1\n`, "not a valid name"},
		{"a.example/db:1", pack.RepositoryPrefix + "till:1", "not a valid name"},
		{"a.example/db:1", "a.example/db@" + string(p.Digest), "another digest"},
		{dbEntry, strings.Replace(dbEntry, db.MediaType, "application/vnd.oci.image.manifest.v1+json", 1), "type"},
		{"vnd.roost.package.manifests", "other", "does not list"},
		{string(db.Digest), "sha256:../key", "SHA-256"},
		{`"manifests":[`, `"manifests":[` + strings.Repeat("{},", 100), "more than 100 images"},
		{`"manifests":[`, fmt.Sprintf(`"manifests":[{%s,"size":%d},`, dbEntry, db.Size), "not that of a Helm chart"},
	} {
		_, err := edited{p, bytes.Replace(p.Index, []byte(test.old), []byte(test.next), 1)}.read(t)
		if _, invalid := errors.AsType[*pack.InvalidError](err); !invalid || !strings.Contains(err.Error(), test.want) {
			t.Errorf("with %.60s: got %v, want %q", test.next, err, test.want)
		}
	}
	if _, err := pack.Read(t.Context(), edited{p, []byte("{}")}, p.Ref()); !errors.Is(err, depot.ErrCorrupt) {
		t.Errorf("with another index: %v", err)
	}
}

func FuzzRead(f *testing.F) {
	p := packtest.New(f, packtest.Spec{Images: sampleImages()})
	f.Add(p.Index)
	f.Fuzz(func(t *testing.T, index []byte) {
		got, err := edited{p, index}.read(t)
		if err != nil {
			return
		}
		if ref, err := pack.ParseRef(got.Ref().String()); err != nil || ref != got.Ref() {
			t.Errorf("its reference is %s: %v", got.Ref(), err)
		}
		for _, b := range got.Blobs() {
			if _, err := images.ParseDigest(string(b.Digest)); err != nil || b.Size < 0 {
				t.Errorf("it has the blob %+v", b)
			}
		}
	})
}

// FuzzImage gives a draft any document as the manifest of an image.
func FuzzImage(f *testing.F) {
	origin := packtest.Image{Name: "a.example/web:1", MultiPlatform: true}.Origin()
	for _, i := range packtest.New(f, packtest.Spec{Images: sampleImages()}).Images[1].Blobs {
		data, _ := io.ReadAll(origin.Open(f.Context(), i, 0))
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		root := pack.Describe(data)
		open := func(ctx context.Context, b pack.Blob, offset int64) io.ReadCloser {
			if b.Digest == root.Digest {
				return io.NopCloser(bytes.NewReader(data))
			}
			return origin.Open(ctx, b, offset)
		}
		draft := pack.NewDraft(pack.Chart{Name: "feeds", Version: "1"}, nil)
		image := pack.Image{Name: "a.example/web:1"}
		if draft.AddImage(t.Context(), image, pack.Origin{Root: root, Open: open}, []string{"linux/amd64"}) != nil {
			return
		}
		if p, err := draft.Finish(t.Context()); err == nil && p.Images[0].Digest != root.Digest {
			t.Errorf("the image has the digest %s", p.Images[0].Digest)
		}
	})
}

func ExampleParseRef() {
	ref, _ := pack.ParseRef("feeds@sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08")
	fmt.Println(ref.Repository())
	// Output: roost.invalid/packages/feeds
}
