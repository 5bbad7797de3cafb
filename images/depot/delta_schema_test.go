package depot_test

import (
	"bytes"
	"io"
	"testing"

	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
	"roost/images/frame"
)

// TestDeltaSchemas checks what a site and its hosts get, by the release of Roost that built the base.
func TestDeltaSchemas(t *testing.T) {
	sizes := map[delta.Schema]int{}
	for level, want := range map[images.Level]delta.Schema{4: delta.Dense, 5: delta.Sparse} {
		one := deltatest.New(t, "1", 1).WithInitrd(t, 1)
		one.Document.Declaration.Level = level
		s := newDeltaSiteOf(t, one, deltatest.New(t, "2", 1).WithInitrd(t, 200))
		if err := s.push(t, s.target); err != nil {
			t.Fatal(err)
		}
		d, err := s.check(t, "rebuilding").FetchDelta(t.Context(), s.base.Manifest.Digest, t.TempDir(), nil)
		if err != nil || d.Config.Schema != want {
			t.Fatalf("level %d: got %+v: %v", level, d, err)
		}
		read := func(r io.ReadCloser, err error) []byte {
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			content, err := io.ReadAll(r)
			if err != nil {
				t.Fatal(err)
			}
			return content
		}
		uki := read(d.Apply(t.Context(), images.KindUKI, bytes.NewReader(one.Parts[images.KindUKI])))
		if !bytes.Equal(uki, s.two.Parts[images.KindUKI]) {
			t.Errorf("level %d: the UKI differs", level)
		}
		sizes[want] = len(read(d.Patch(t.Context(), images.KindUKI)))
	}
	if sizes[delta.Sparse]*10 > sizes[delta.Dense] {
		t.Errorf("the patches of the UKI have %v bytes", sizes)
	}
}

// TestPushToRelease04 pushes to a site that runs release 0.4, and whose depot has only an image of a later one.
func TestPushToRelease04(t *testing.T) {
	s := newDeltaSite(t, 1)
	if err := s.makeDelta(t).Attach(t.Context(), s.target); err != nil {
		t.Fatal(err)
	}
	withEncoder(frame.Fingerprint)(t, s) // it omits the schema
	if err := s.push(t, s.target); err != nil {
		t.Fatal(err)
	}
	d, err := s.check(t, "rebuilding").FetchDelta(t.Context(), s.base.Manifest.Digest, t.TempDir(), nil)
	if err != nil || d == nil || d.Config.Schema != delta.Dense {
		t.Errorf("the site has %+v: %v", d, err)
	}
}
