package debtest

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"
)

// Suite is one suite of an archive for amd64.
type Suite struct {
	Codename   string
	Packages   []Package // packages in the component main
	Contrib    []Package // packages in the component contrib, which exists only if this is not empty
	Firmware   []Package // packages in the component non-free-firmware, likewise
	Date       time.Time
	ValidUntil time.Time // zero for none
	Keys       []*Key
	ByHash     bool
	Extra      string // more fields of the release file, each with its line end
}

// Files returns the suite as a mirror serves it, by path below its base.
func (s Suite) Files(t testing.TB) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	indexes := map[string][]byte{}
	s.component(t, "main", s.Packages, files, indexes)
	if len(s.Contrib) > 0 {
		s.component(t, "contrib", s.Contrib, files, indexes)
	}
	if len(s.Firmware) > 0 {
		s.component(t, "non-free-firmware", s.Firmware, files, indexes)
	}
	dir := path.Join("dists", s.Codename)
	for name, content := range indexes {
		files[path.Join(dir, name)] = content
		if s.ByHash {
			files[path.Join(dir, path.Dir(name), "by-hash/SHA256", fmt.Sprintf("%x", sha256.Sum256(content)))] = content
		}
	}
	files[path.Join(dir, "InRelease")] = Sign(t, s.Release(indexes), s.Date, crypto.SHA256, s.Keys...)
	return files
}

// component adds the packages of a component to files, and their index in its forms to indexes.
func (s Suite) component(t testing.TB, component string, packages []Package, files, indexes map[string][]byte) {
	t.Helper()
	var index bytes.Buffer
	for _, p := range packages {
		deb := p.Build(t)
		version := p.Field("Version")
		version = version[strings.Index(version, ":")+1:] // file names have no epoch
		name := path.Join("pool", component, p.Field("Package"), fmt.Sprintf("%s_%s_%s.deb", p.Field("Package"),
			version, p.Field("Architecture")))
		files[name] = deb
		fmt.Fprintf(&index, "%sFilename: %s\nSize: %d\nSHA256: %x\n\n", p.control(), name, len(deb), sha256.Sum256(deb))
	}
	dir := component + "/binary-amd64/Packages"
	indexes[dir] = index.Bytes()
	indexes[dir+".xz"] = Compress(t, "xz", index.Bytes())
	indexes[dir+".gz"] = Compress(t, "gz", index.Bytes())
}

// Release returns the text of the release file that lists the given indexes.
func (s Suite) Release(indexes map[string][]byte) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "Origin: Test\nLabel: Test\nSuite: %s\nCodename: %s\nDate: %s\n", s.Codename,
		s.Codename, releaseTime(s.Date))
	if !s.ValidUntil.IsZero() {
		fmt.Fprintf(&b, "Valid-Until: %s\n", releaseTime(s.ValidUntil))
	}
	if s.ByHash {
		b.WriteString("Acquire-By-Hash: yes\n")
	}
	fmt.Fprintf(&b, "%sArchitectures: amd64\nComponents: main\nSHA256:\n", s.Extra)
	for _, name := range slices.Sorted(maps.Keys(indexes)) {
		fmt.Fprintf(&b, " %x %8d %s\n", sha256.Sum256(indexes[name]), len(indexes[name]), name)
	}
	return b.Bytes()
}

// Flat returns a flat archive as vendors publish them: one directory without components, a detached signature instead
// of InRelease, one index format, and no suite name.
func Flat(t testing.TB, packages []Package, date time.Time, key *Key) map[string][]byte {
	t.Helper()
	var index bytes.Buffer
	files := map[string][]byte{}
	for _, p := range packages {
		name := p.Field("Package") + ".deb"
		files[name] = p.Build(t)
		fmt.Fprintf(&index, "%sFilename: ./%s\nSize: %d\n", p.control(), name, len(files[name]))
		fmt.Fprintf(&index, "SHA256: %x\n\n", sha256.Sum256(files[name]))
	}
	files["Packages.gz"] = Compress(t, "gz", index.Bytes())
	files["Release"] = fmt.Appendf(nil, "Origin: Vendor\nDate: %s\nSHA256:\n %x %d ./Packages.gz\n",
		date.UTC().Format(time.RFC1123Z), sha256.Sum256(files["Packages.gz"]), len(files["Packages.gz"]))
	files["Release.gpg"] = key.SignDetached(t, files["Release"], date)
	return files
}

func releaseTime(t time.Time) string { return t.UTC().Format("Mon, 02 Jan 2006 15:04:05 MST") }
