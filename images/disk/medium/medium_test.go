package medium_test

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images/depot/depottest"
	"roost/images/disk/medium"
	"roost/images/disk/medium/mediumtest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
)

func open(image []byte) (*medium.Medium, error) {
	return medium.Open(bytes.NewReader(image), int64(len(image)))
}

func sample(t testing.TB) ([]byte, *medium.Medium) {
	r := depottest.Publish(t, t.TempDir(), imagestest.Release("edge", "1.0.0"), releasetest.Key(t))
	image, _ := os.ReadFile(mediumtest.ISO(t, r))
	m, err := open(image)
	if err != nil || m.Release != "edge 1.0.0" {
		t.Fatal(m, err)
	}
	return image, m
}

func TestCopyAndUnpack(t *testing.T) {
	image, m := sample(t)
	for _, settings := range []string{"a secret", "b", ""} {
		var copied bytes.Buffer
		err := m.Copy(&copied, []byte(settings))
		if err != nil || bytes.Equal(copied.Bytes(), image) != (settings == "") {
			t.Fatalf("copy with %q: %v", settings, err)
		}
		m, err = open(append(copied.Bytes(), "rest of the stick"...))
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		if err := cmp.Or(m.Verify(), m.Unpack(dir)); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join(dir, "settings"))
		if string(got) != settings || os.IsNotExist(err) != (settings == "") {
			t.Errorf("got %q, %v; want %q", got, err, settings)
		}
		r, err := depottest.Open(t, filepath.Join(dir, "depot")).Get(t.Context(), "")
		if err != nil || len(r.Bundle.Signatures) != 1 {
			t.Fatalf("want a signed release: %v", err)
		}
		if attached, err := r.Attachments(t.Context()); len(attached) != 2 {
			t.Errorf("%d attachments, %v", len(attached), err)
		}
	}
	if m.Copy(io.Discard, make([]byte, medium.SettingsSize)) == nil {
		t.Error("it accepts settings that do not fit")
	}
}

func TestBadMedia(t *testing.T) {
	image, m := sample(t)
	flip := func(at int) []byte {
		b := bytes.Clone(image)
		b[at] ^= 1
		return b
	}
	content := func(member string) int { return bytes.Index(image, []byte(member)) + 512 }
	for want, b := range map[string][]byte{
		"not an ISO image":       nil,
		"0.4 or later":           append(make([]byte, 32<<10+318), "ROOST"...),
		"truncated":              image[:len(image)-1],
		"header":                 flip(24<<10 + 70),
		"boot partition":         flip(int(m.ESP.Offset)),
		"not a valid archive":    flip(int(m.Archive.Offset)),
		"blob":                   flip(content("blobs/sha256/")),
		"release does not match": flip(content("index.json")),
		"settings":               flip(int(m.SettingsOffset) + 20),
	} {
		m, err := open(b)
		if err == nil {
			err = cmp.Or(m.Verify(), m.Unpack(t.TempDir()))
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	pulled, _ := medium.Open(bytes.NewReader(image[:m.Archive.Offset+1024]), m.Size)
	for _, err := range []error{pulled.Verify(), pulled.Copy(io.Discard, nil), pulled.Unpack(t.TempDir())} {
		if !strings.Contains(fmt.Sprint(err), "if it was removed") {
			t.Errorf("a removed medium: %v", err)
		}
	}
}

// FuzzOpen overwrites a part of a valid image.
func FuzzOpen(f *testing.F) {
	image, m := sample(f)
	for _, at := range []int64{24 << 10, m.Archive.Offset, m.SettingsOffset} {
		f.Add(uint(at), image[at:][:1024])
	}
	f.Fuzz(func(t *testing.T, at uint, patch []byte) {
		b := bytes.Clone(image)
		copy(b[at%uint(len(b)):], patch)
		if m, err := open(b); err == nil {
			_, _ = m.Settings()
			_ = m.Verify()
			if err := m.Copy(io.Discard, nil); err != nil {
				t.Error(err)
			}
		}
	})
}
