package depot_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
)

// TestRegistries copies a release into each registry that people have, over a connection that breaks, publishes
// another one there, and copies the first one back.
func TestRegistries(t *testing.T) {
	for name, f := range foreignRegistries(t) {
		t.Run(name, func(t *testing.T) {
			m := f.serve(t)
			key := releasetest.Key(t)
			source := "oci:" + filepath.Join(tempDir(t), "from")
			from := depottest.Publish(t, source, imagestest.Release("edge", "1"), key)
			to := openQuick(t, m.ref)
			copied, err := depot.Copy(t.Context(), from, to, depot.CopyOptions{})
			chunks, sent := m.uploads()
			if f.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), f.refusal) || sent > 2 {
					t.Errorf("got %v after %d bytes, want %q", err, sent, f.refusal)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if chunks != f.chunks {
				t.Errorf("chunks began at %s, want %s", chunks, f.chunks)
			}
			checkParts(t, copied)
			if _, err := depot.Copy(t.Context(), from, to, depot.CopyOptions{}); err != nil {
				t.Errorf("second copy: %v", err)
			}
			if _, again := m.uploads(); again != sent {
				t.Errorf("the second copy sent %d bytes", again-sent)
			}
			second := depottest.Publication(t, imagestest.Release("edge", "2"), key)
			if _, err := to.Publish(t.Context(), second); err != nil {
				t.Errorf("publish: %v", err)
			}
			copyBack(t, m.ref)
		})
	}
}

// copyBack copies version 1 into a layout by a client that has pushed nothing.
func copyBack(t *testing.T, ref string) {
	t.Helper()
	r, err := openQuick(t, ref).Get(t.Context(), "1")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(tempDir(t), "back")
	back, err := depot.Copy(t.Context(), r, depottest.Open(t, "oci:"+dir), depot.CopyOptions{})
	if err != nil {
		t.Fatal(err)
	}
	checkParts(t, back)
	if papers, err := back.Attachments(t.Context()); err != nil || len(papers) != 2 ||
		len(back.Bundle.Signatures) != 1 {
		t.Errorf("%d papers, %d signatures, %v", len(papers), len(back.Bundle.Signatures), err)
	}
	if problems, err := depot.Check(dir, true); err != nil || len(problems) > 0 {
		t.Errorf("check: %v, %v", problems, err)
	}
}

// openQuick opens a registry with pauses that are short unless it asks for longer ones.
func openQuick(t *testing.T, ref string) *depot.Depot {
	t.Helper()
	d, err := depot.Open(t.Context(), ref, depot.Options{Pause: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}
