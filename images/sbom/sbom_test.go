package sbom_test

import (
	"bytes"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"roost/images/sbom"
	"roost/images/sbom/sbomtest"
)

func sample(t testing.TB) []byte {
	return sbomtest.Document(t, "deb/debian bash 5.2-2+b1 bash 5.2-2", "deb/acme agent 2", "generic driver 550",
		"golang stdlib 1.26.8", "file /usr/bin/bash aa bash", "file /etc/motd bb")
}

func TestParse(t *testing.T) {
	want := &sbom.Inventory{
		Packages: []sbom.Package{
			{Name: "bash", Version: "5.2-2+b1", Source: "bash", SourceVersion: "5.2-2", Distributor: "debian"},
			{Name: "agent", Version: "2", Source: "agent", SourceVersion: "2", Distributor: "acme"},
			{Name: "driver", Version: "550", Source: "driver", SourceVersion: "550"},
		},
		Modules: []sbom.Module{{Path: "stdlib", Version: "1.26.8"}},
		Files:   []sbom.File{{Path: "/usr/bin/bash", SHA256: "aa", Package: "bash"}, {Path: "/etc/motd", SHA256: "bb"}},
	}
	if got, err := sbom.Parse(sample(t)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
}

func TestReadPackages(t *testing.T) {
	doc := sample(t)
	want, _ := sbom.Parse(doc)
	want.Files = nil
	large := string(doc[:len(doc)-1]) + `, "more": "` + strings.Repeat("x", 9<<20) + `"}`
	if got, err := sbom.ReadPackages(strings.NewReader(large)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	corrupt := io.MultiReader(bytes.NewReader(doc), iotest.ErrReader(io.ErrClosedPipe))
	if _, err := sbom.ReadPackages(corrupt); err == nil {
		t.Error("an error at the end of the document is ignored")
	}
}

// TestReadPackagesLimitsMemory reads short values that decode to large ones.
func TestReadPackagesLimitsMemory(t *testing.T) {
	const valid = `{"name": "a", "externalRefs": [{}]}`
	many := strings.Repeat("{},", 1<<20)
	long := `{"name": "` + strings.Repeat("\xff", 3000) + `", "externalRefs": [{}]},`
	for name, packages := range map[string]string{
		"many packages":  many + valid,
		"many checksums": `{"checksums": [` + many + `{}]},` + valid,
		"long names":     strings.Repeat(long, 1000) + valid,
		"too long":       `{"name": "` + strings.Repeat("a", 5<<20) + `"}`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := sbom.ReadPackages(strings.NewReader(`{"packages": [` + packages + `]}`))
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || used > 32 {
			t.Errorf("%s: allocated %d MiB, error %v", name, used, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{string(sample(f)), "", "null", `{"spdxVersion":"SPDX-2.3"}`, `{"packages":[{}]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if in, err := sbom.Parse(data); err == nil && len(in.Packages) == 0 {
			t.Error("accepted an SBOM without packages")
		}
		if in, err := sbom.ReadPackages(bytes.NewReader(data)); err == nil && len(in.Packages) == 0 {
			t.Error("read an SBOM without packages")
		}
	})
}
