package vmimage

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
)

func (f *fixture) expectDownload(s Source, want []byte) {
	f.t.Helper()
	if err := f.download(f.t.Context(), s, func(string, int64, int64) {}); err != nil {
		f.t.Fatal(err)
	}
	if got, err := os.ReadFile(f.path(s)); err != nil || !bytes.Equal(got, want) {
		f.t.Errorf("got %d bytes, %v", len(got), err)
	}
}

func TestRefusedRangeWithoutSize(t *testing.T) {
	const file = "the content of a disk"
	for staged, want := range map[string]int32{file: 0, file + " and more": 1} {
		f := newFixture(t)
		var downloads atomic.Int32
		s := f.serve([]byte(file), func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Range") != "" {
				w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
				return
			}
			downloads.Add(1)
			fmt.Fprint(w, file)
		})
		if err := os.WriteFile(f.path(s), []byte(staged), 0o644); err != nil {
			t.Fatal(err)
		}
		f.expectDownload(s, []byte(file))
		if got := downloads.Load(); got != want {
			t.Errorf("with %q staged, the file was downloaded %d times, want %d", staged, got, want)
		}
	}
}

func TestRestartOutlastsOutage(t *testing.T) {
	f := newFixture(t)
	file := rawDisk()
	var requests atomic.Int32
	s := f.serve(file, func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1: // it has no validator
			w.Header().Set("Content-Length", fmt.Sprint(len(file)))
			w.Write(file[:10000])
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.Write(file)
		}
	})
	s.SHA256 = ""
	f.expectDownload(s, file)
}
