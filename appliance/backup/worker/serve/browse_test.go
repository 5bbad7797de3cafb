package serve

import (
	"archive/tar"
	"testing"

	"roost/appliance/backup/repository"
)

// TestKeysBecomeFileNames has objects whose keys would lead out of a directory.
func TestKeysBecomeFileNames(t *testing.T) {
	for key, want := range map[string]string{
		"": "top", "a/b": "top/a/b", "../x": "top/" + repository.PortableName("..") + "/x",
		"/etc": "top/" + repository.PortableName("") + "/etc", "a/": "top/a/" + repository.PortableName(""),
	} {
		if h := archiveHeader("top", key, repository.Entry{Size: 1}); h.Name != want || h.Typeflag != tar.TypeReg {
			t.Errorf("%q: got %+v, want %s", key, h, want)
		}
	}
	if h := archiveHeader("top", "folder/", repository.Entry{}); h.Name != "top/folder" || h.Typeflag != tar.TypeDir {
		t.Errorf("the marker of a folder is %+v", h)
	}
}
