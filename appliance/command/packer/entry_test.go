package packer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/registry/pack"
	"roost/images"
)

// TestUpdate compares entire files. In each, FROM becomes the new package, and OLD remains.
func TestUpdate(t *testing.T) {
	old := pack.Ref{Name: "shop", Digest: images.DigestOf([]byte("old"))}.String()
	next := pack.Ref{Name: "shop", Digest: images.DigestOf([]byte("next"))}
	for _, test := range []struct{ name, from, text, refusal string }{
		{"", old, "# OLD\napplications:\n\n    till:   # the shop\n        package:  FROM # was OLD\nntp: [ a.example ]", ""},
		{"", old, "\ufeffapplications:\r\n  shop:\r\n    package:\r\n      'FROM'\r\n", ""},
		{"b", old, `{"applications": {"a": {"package": "OLD"}, "b": {"package": "FROM"}}}`, ""},
		{"", "", "applications:\n  a: {package: ''}\n  shop:\n    values: {package: ''}\n    package: \"FROM\"\n", ""},
		{"", old, "applications: {a: {package: OLD}, b: {package: OLD}}", "choose one with --name"},
		{"a", old, "applications: {a: {package: &p OLD}, b: {package: *p}}", "without an anchor"},
		{"", old, "applications: {shop: {timeout: 1m}}", "needs a field package"},
		{"", old, "ntp: [a.example]", "no application shop"},
		{"", old, "applications: {shop: {pakage: OLD}}", "did you mean package"},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "link.yaml")
		write(t, filepath.Join(dir, "site.yaml"), strings.NewReplacer("OLD", old, "FROM", test.from).Replace(test.text))
		check(t, os.Symlink("site.yaml", file))
		e, err := ReadEntry(file, test.name, "shop")
		if test.refusal != "" {
			wantError(t, err, test.refusal)
			continue
		}
		check(t, err)
		must(e.Update(next))
		want := strings.NewReplacer("OLD", old, "FROM", next.String()).Replace(test.text)
		if got := string(must(os.ReadFile(filepath.Join(dir, "site.yaml")))); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if must(os.Stat(file)).Mode().Perm() != 0o600 || must(must(ReadEntry(file, test.name, "shop")).Update(next)) {
			t.Errorf("%s: the file has other permissions, or changes again", test.text)
		}
	}
}

func TestUpdateKeepsEdit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.yaml")
	write(t, file, "applications:\n  shop:\n    package:\n")
	e := must(ReadEntry(file, "", "shop"))
	write(t, file, "ntp: [a.example]\napplications:\n  shop:\n    package: # new\n")
	ref := pack.Ref{Name: "shop", Digest: images.DigestOf(nil)}
	must(e.Update(ref))
	want := "ntp: [a.example]\napplications:\n  shop:\n    package: " + ref.String() + " # new\n"
	if got := string(must(os.ReadFile(file))); got != want {
		t.Errorf("got %q", got)
	}
}
