package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestOpenModule(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	packed := encoder.EncodeAll([]byte("module"), nil)
	for name, content := range map[string][]byte{
		"plain.ko": []byte("module"), "packed.ko.zst": packed, "cut.ko.zst": packed[:len(packed)-1],
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"plain.ko": "module", "packed.ko": "module", "cut.ko": "", "no.ko": ""} {
		var got []byte
		f, err := openModule(filepath.Join(dir, name))
		if err == nil {
			got, err = io.ReadAll(f)
			f.Close()
		}
		if string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}
