// Package mediumtest creates small installation media for tests.
package mediumtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/images"
	"roost/images/depot"
	"roost/images/disk/medium"
)

// ISO returns the path of a medium without settings that has r, such as a release from depottest.Publish. It is valid
// for package medium, but has no file systems and does not boot.
func ISO(t testing.TB, r *depot.Release) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), r.Document.Name+".iso")
	if err := depot.Export(t.Context(), path, depot.CopyOptions{}, r); err != nil {
		t.Fatal(err)
	}
	archive, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	const start = 40 << 10
	d := r.Document
	size := int64(len(archive))
	n, err := f.Write(slices.Concat(make([]byte, start), archive, make([]byte, medium.SettingsSize+512)))
	h := medium.Header{
		Release: d.Name + " " + string(d.Version), RootHash: d.RootHash, Size: int64(n),
		Root: r.Manifest.Parts[images.KindRoot].Digest, Verity: r.Manifest.Parts[images.KindVerity].Digest,
		ESP: medium.Extent{Offset: start - 512, Size: 512}, Archive: medium.Extent{Offset: start, Size: size},
		SettingsOffset: start + size,
	}
	if err := errors.Join(err, medium.Finish(f, h), f.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}
