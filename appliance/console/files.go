package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"path"
	"strings"
)

//go:embed static
var static embed.FS

// files are styles, scripts and icons. Their addresses name the build, so browsers keep them for as long as they
// like.
type files struct {
	build string // names the content of all files and pages
	whole map[string][]byte
	small map[string][]byte // gzip
}

func readFiles() *files {
	f := &files{whole: map[string][]byte{}, small: map[string][]byte{}}
	sum := sha256.New()
	for _, tree := range []fs.FS{static, pages} {
		err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := fs.ReadFile(tree, name)
			if err != nil {
				return err
			}
			sum.Write([]byte(name))
			sum.Write(text)
			if served, ok := strings.CutPrefix(name, "static/"); ok {
				f.whole[served], f.small[served] = text, compress(text, gzip.BestCompression)
			}
			return nil
		})
		if err != nil {
			panic(err) // they are in this program
		}
	}
	f.build = hex.EncodeToString(sum.Sum(nil)[:6])
	return f
}

func compress(text []byte, level int) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, level) // a level that exists
	w.Write(text)                          // to memory, which does not fail
	w.Close()
	return b.Bytes()
}

func takesGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

// ServeHTTP serves /static/BUILD/NAME. A page of another build asks for files that were other ones: it gets those of
// today, which it may not keep.
func (f *files) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	build, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/static/"), "/")
	text, ok := f.whole[name]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if build == f.build {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", map[string]string{
		".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
		".txt": "text/plain; charset=utf-8",
	}[path.Ext(name)])
	w.Header().Set("Vary", "Accept-Encoding")
	if takesGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		text = f.small[name]
	}
	w.Write(text)
}
