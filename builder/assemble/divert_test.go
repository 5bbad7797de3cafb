package assemble

import (
	"strings"
	"testing"
)

// TestDiversion: two packages with one file can be in an image where one of them diverts the other's, in whatever
// order and groups they come. Each build gives what apt-get install gives: the diverted file has its other name.
func TestDiversion(t *testing.T) {
	diverter := pkg{name: "full", files: []tarFile{text("./usr/share/tags", "full")}, members: map[string]string{
		"preinst": "#!/bin/sh\nset -e\ndpkg-divert --package full --add --rename --divert /usr/share/tags.tiny /usr/share/tags\n"}}
	tiny := pkg{name: "tiny", files: []tarFile{text("./usr/share/tags", "tiny"), text("./usr/share/more", "more")}}
	for name, groups := range map[string][][]pkg{
		"together":          {{diverter, tiny}},
		"together, swapped": {{tiny, diverter}},
		"diverter below":    {{diverter}, {tiny}},
		"diverter above":    {{tiny}, {diverter}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t).group("base", aliases, hostTools(t))
			for i, g := range groups {
				b.group(string(rune('a'+i)), g...)
				b.build() // the next group finds the one below in the store
			}
			b.group("last", pkg{name: "last", files: []tarFile{text("./usr/share/last", "last")}})
			image := b.build().Tree
			for p, want := range map[string]string{"/usr/share/tags": "full", "/usr/share/tags.tiny": "tiny",
				"/usr/share/more": "more", "/usr/share/last": "last"} {
				if got := b.read(image, p); got != want {
					t.Errorf("%s is %q, want %q", p, got, want)
				}
			}
			if got := b.read(image, sealedDatabase+
				"/diversions"); got != "/usr/share/tags\n/usr/share/tags.tiny\nfull\n" {
				t.Errorf("diversions are\n%s", got)
			}
			fresh := newBench(t)
			fresh.config.Lock = b.config.Lock
			fresh.debs = b.debs
			if got := fresh.build(); got.Tree.Digest() != image.Digest() {
				changed, removed := image.Changes(got.Tree)
				t.Errorf("a build from nothing differs: %v %v", changed, removed)
			}
		})
	}
}

// TestSharedFile: where nobody diverts, the error names both packages and the way out.
func TestSharedFile(t *testing.T) {
	b := newBench(
		t,
	).group("base", aliases, pkg{name: "one", files: []tarFile{text("./srv/f", "1")}},
		pkg{name: "two", files: []tarFile{text("./srv/f", "2")}})
	const want = "cannot unpack two: /srv/f is also in one, and neither package replaces or diverts it; exclude one of them"
	if _, err := Tree(t.Context(), b.config); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want one with %q", err, want)
	}
}
