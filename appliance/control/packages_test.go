package control

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/sbom/sbomtest"
)

func TestPackages(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "depot")
	d := depottest.Open(t, dir)
	packagesOf := func(version images.Version, sbom []byte) ([]api.ReleasePackage, error) {
		p := depottest.Publication(t, imagestest.Release("edge", version), nil)
		p.Attachments[images.MediaTypeSBOM] = sbom
		if sbom == nil {
			delete(p.Attachments, images.MediaTypeSBOM)
		}
		r, err := d.Publish(t.Context(), p)
		if err != nil {
			t.Fatal(err)
		}
		return NewDepot(d, dir, nil).Packages(t.Context(), r.Manifest.Digest)
	}
	got, err := packagesOf("1", sbomtest.Document(t, "deb/debian libssl3 3.5 openssl 3.5", "deb/debian bash 5.2"))
	if err != nil || !slices.Equal(got, []api.ReleasePackage{
		{Name: "bash", Version: "5.2", Source: "bash"}, {Name: "libssl3", Version: "3.5", Source: "openssl"},
	}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := packagesOf("2", nil); !api.NotFound.In(err) || !strings.Contains(err.Error(), "has no SBOM") {
		t.Errorf("without an SBOM: %v", err)
	}
	if _, err := packagesOf("3", []byte("[")); !api.NotFound.In(err) || !strings.Contains(err.Error(), "cannot parse") {
		t.Errorf("with a damaged SBOM: %v", err)
	}
}
