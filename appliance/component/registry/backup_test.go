package registry

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"roost/images"
)

// save returns the contents of the only repository with pushed images, and its files by their digests.
func (s *site) save(from *controller) (*Contents, map[images.Digest][]byte) {
	s.Helper()
	all := slices.Collect(maps.Values(must(from.Pushed(s.Context()))))
	if len(all) != 1 {
		s.Fatalf("%d repositories have backups", len(all))
	}
	files := map[images.Digest][]byte{}
	for _, f := range all[0].Layout() {
		content := must(from.Open(s.Context(), f))
		files[f.Digest] = must(io.ReadAll(content))
		content.Close()
	}
	return must(ParseContents(must(json.Marshal(all[0])))), files
}

func TestRestoreReachesAllControllers(t *testing.T) {
	s := newSite(t)
	pushed := newImage(1000)
	cached := newImage(1000)
	s.publish("cached:1", cached)
	s.pulls(origin+"/cached:1", "", digestOf(cached))
	s.check(s.push(web, pushed))
	first := s.active.Load()
	second := s.addController(noUplink)
	saved, files := s.save(second) // it may not have fetched them yet
	s.check(second.ensure(t.Context()))
	for _, c := range []*controller{first, second} {
		for _, b := range saved.Images[0].Blobs {
			s.check(os.Remove(c.files.path(blobDir, b.Digest.Hex())))
		}
	}
	in := Restoration{Repository: origin + "/shop/web", Saved: saved}
	in.Fetch = func(missing map[string]File, store func(File, io.Reader) error) (err error) {
		for _, f := range missing {
			err = errors.Join(err, store(f, bytes.NewReader(files[f.Digest])))
		}
		return err
	}
	files[digestOf(pushed)][0] ^= 1
	if err := first.Restore(t.Context(), in); !errors.Is(err, errCorrupt) {
		t.Errorf("with a damaged manifest: %v", err)
	}
	if lost := must(second.Lost(t.Context(), saved)).Names(); !slices.Equal(lost, []string{web}) {
		t.Errorf("lost: %q", lost)
	}
	files[digestOf(pushed)][0] ^= 1
	s.check(first.Restore(t.Context(), in))
	s.check(second.ensure(t.Context()))
	first.Close()
	s.active.Store(second)
	s.pulls(web, "", digestOf(pushed))
}

func FuzzParseContents(f *testing.F) {
	digest := string(images.DigestOf(nil))
	f.Add([]byte(`{"images": [null]}`))
	f.Add([]byte(`{"images": [{"source": "pushed", "digest": "` + digest + `", "tags": ["1"], "blobs": [{"digest": "` +
		digest + `", "mediaType": "m"}, {"digest": "sha256:../../key"}]}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := ParseContents(data)
		if err != nil {
			return
		}
		for path, file := range c.Layout() {
			if file.data == nil && (filepath.Dir(path) != blobDir || !keyPattern.MatchString(file.Digest.Hex())) {
				t.Errorf("it has the file %q", path)
			}
		}
	})
}
