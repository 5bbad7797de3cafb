package program

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images"
)

// packaged packs two programs into a directory, which are texts.
func packaged(t testing.TB) (dir string, texts map[string]string) {
	t.Helper()
	dir = t.TempDir()
	texts = map[string]string{"kube": strings.Repeat("kube", 9000), "pause": "pause"}
	programs := map[*Binary]string{}
	for name, text := range texts {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		programs[&Binary{Path: file, Source: images.DigestOf([]byte(name))}] = name
	}
	if err := WritePackaged(dir, programs); err != nil {
		t.Fatal(err)
	}
	return dir, texts
}

func keyOfText(name string) string { return images.DigestOf([]byte(name)).Hex() }

// TestPackaged reads programs back, and refuses what has been changed.
func TestPackaged(t *testing.T) {
	dir, texts := packaged(t)
	p, err := OpenPackaged(dir)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range texts {
		if got, err := p.Read(keyOfText(name)); err != nil || string(got) != text {
			t.Errorf("%s has %d bytes, %v", name, len(got), err)
		}
	}
	if again, _ := packaged(t); !bytes.Equal(readAll(t, dir), readAll(t, again)) {
		t.Error("packed again it is another package")
	}
	none, err := OpenPackaged(filepath.Join(dir, "none"))
	if err != nil {
		t.Fatal(err)
	}
	for name, p := range map[string]*Packaged{"other": p, "none": none, "nil": nil} {
		if _, err := p.Read(keyOfText("other")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}

	kube := filepath.Join(dir, keyOfText("kube")+".zst")
	pause := filepath.Join(dir, keyOfText("pause")+".zst")
	if err := errors.Join(os.Rename(pause, kube), os.WriteFile(pause, []byte("damaged"), 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kube", "pause"} {
		_, err := p.Read(keyOfText(name))
		if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "install roost-programs") {
			t.Errorf("another %s: %v", name, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, indexFile), []byte("damaged"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenPackaged(dir); err == nil || !strings.Contains(err.Error(), "reinstall roost-programs") {
		t.Errorf("a damaged index: %v", err)
	}
}

// readAll returns the files of a directory, one after the other.
func readAll(t *testing.T, dir string) (all []byte) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		all = append(append(all, e.Name()...), text...)
	}
	return all
}

// FuzzPackaged: whatever an index says, a program that is read has the digest that it names.
func FuzzPackaged(f *testing.F) {
	dir, _ := packaged(f)
	index, err := os.ReadFile(filepath.Join(dir, indexFile))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(index)
	f.Add(bytes.ReplaceAll(index, []byte(keyOfText("kube")), []byte("../kube")))
	f.Add(bytes.ReplaceAll(index, []byte(`"size": 5`), []byte(`"size": -5`)))
	f.Fuzz(func(t *testing.T, index []byte) {
		var programs []packagedProgram
		if json.Unmarshal(index, &programs) != nil {
			return
		}
		p := &Packaged{dir: dir, index: programs}
		for _, want := range programs {
			text, err := p.Read(want.Key)
			if err == nil && !strings.Contains(string(index), images.DigestOf(text).Hex()) {
				t.Errorf("%q has another digest than the index says", want.Key)
			}
		}
	})
}
