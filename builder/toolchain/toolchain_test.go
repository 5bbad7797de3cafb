package toolchain

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb"
	"golang.org/x/mod/sumdb/dirhash"
	"golang.org/x/mod/sumdb/note"

	"roost/builder/archive"
	"roost/test/scenario"
)

const madeUp = "go1.99.1"

// moduleOf returns a toolchain as a module, and its line of go.sum.
func moduleOf(t *testing.T, version, says string) (text []byte, sum string) {
	t.Helper()
	full := versionPrefix + version + platform()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, content := range map[string]string{
		"bin/go":                 "#!/bin/sh\n. \"$GOROOT/src/words\"\necho \"$GOTOOLCHAIN $word\"\n",
		"pkg/tool/linux/compile": "#!/bin/sh\n",
		"src/_go.mod":            "module std\n",
		"src/words":              "word=" + says + "\n",
	} {
		w, err := z.Create(modulePath + "@" + full + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "zip")
	if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	hash, err := dirhash.HashZip(file, dirhash.Hash1)
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), modulePath + " " + full + " " + hash + "\n"
}

// pathOf is where a proxy has a toolchain.
func pathOf(version string) string {
	return "/" + modulePath + "/@v/" + versionPrefix + version + platform() + ".zip"
}

func openCache(t *testing.T, dir string) *archive.Cache {
	t.Helper()
	c, err := archive.OpenCache(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// proxy serves what have says by path, and lists what it was asked for.
func proxy(t *testing.T, have map[string][]byte) (address string, asked *[]string) {
	t.Helper()
	asked = &[]string{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*asked = append(*asked, r.URL.Path)
		text, ok := have[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		if r.Header.Get("Range") == "" && strings.HasSuffix(r.URL.Path, ".zip") && len(text) > 100 {
			w.Header().Set("Content-Length", strconv.Itoa(len(text))) // the first connection breaks in the middle
			_, _ = w.Write(text[:100])
			return
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
	}))
	t.Cleanup(server.Close)
	return server.URL, asked
}

func settings(t *testing.T, proxies string) {
	t.Helper()
	for name, value := range map[string]string{
		"GOPROXY":   proxies,
		"GOENV":     "off",
		"GOSUMDB":   "off",
		"GOPRIVATE": "",
		"GONOPROXY": "",
		"GOPATH":    "",
		"GOCACHE":   "",
	} {
		t.Setenv(name, value)
	}
}

// TestStore fetches a toolchain over a line that breaks, from the second proxy, runs it, and has it again from the
// cache without a network. Nothing but the module stays.
func TestStore(t *testing.T) {
	text, sum := moduleOf(t, madeUp, "hello")
	empty, _ := proxy(t, nil)
	address, asked := proxy(t, map[string][]byte{pathOf(madeUp): text})
	settings(t, empty+","+address)
	dir := t.TempDir()
	for _, offline := range []bool{false, true} {
		s := &Store{Cache: openCache(t, dir), Sums: []byte(sum), Offline: offline}
		for range 2 {
			command, environment, err := s.Open(t.Context(), madeUp)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(command)
			cmd.Env = append(os.Environ(), environment...)
			if out, err := cmd.CombinedOutput(); err != nil || string(out) != "local hello\n" {
				t.Errorf("it says %q, %v", out, err)
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(command), "../src/go.mod")); err != nil {
				t.Error(err)
			}
			i := slices.IndexFunc(environment, func(e string) bool { return strings.HasPrefix(e, "GOPATH=") })
			module := filepath.Join(strings.TrimPrefix(environment[i], "GOPATH="), "pkg/mod/a.test")
			if err := os.MkdirAll(module, 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(module, 0o555); err != nil { // as the go command leaves it
				t.Fatal(err)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
	if want := []string{pathOf(madeUp), pathOf(madeUp)}; !slices.Equal(*asked, want) {
		t.Errorf("asked for %q", *asked)
	}
	left, err := os.ReadDir(filepath.Join(dir, Section))
	if err != nil || len(left) != 1 || left[0].IsDir() {
		t.Errorf("the cache has %v, %v", left, err)
	}
}

// TestRefused: another toolchain than the sum says, or one whose sum nobody tells, is never unpacked.
func TestRefused(t *testing.T) {
	text, _ := moduleOf(t, madeUp, "bad")
	_, sum := moduleOf(t, madeUp, "good")
	dir := t.TempDir()
	file := filepath.Join(dir, filepath.FromSlash(pathOf(madeUp)))
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		proxies, sums string
		offline       bool
		want          string
	}{
		"other sum":    {"file://" + dir, sum, false, "do not trust its source"},
		"unknown sum":  {"file://" + dir, "", false, "GOSUMDB=off"},
		"not there":    {"file://" + t.TempDir(), sum, false, "no such file"},
		"no proxy":     {"off", sum, false, "GOPROXY=off"},
		"empty proxy":  {",", sum, false, "lists no proxy"},
		"no network":   {"file://" + dir, sum, true, "without --offline"},
		"not a module": {"file://" + dir, strings.Replace(sum, "h1:", "h2:", 1), false, "want h2:"},
	} {
		settings(t, test.proxies)
		s := &Store{Cache: openCache(t, t.TempDir()), Sums: []byte(test.sums), Offline: test.offline}
		_, _, err := s.Open(t.Context(), madeUp)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
		if left, _ := filepath.Glob(filepath.Join(s.Cache.Dir(), Section, "*")); len(left) > 0 {
			t.Errorf("%s: the cache has %v", name, left)
		}
	}
}

// TestSetting: the file of go env -w counts where the environment says nothing.
func TestSetting(t *testing.T) {
	file := filepath.Join(t.TempDir(), "env")
	if err := os.WriteFile(file, []byte("GOPROXY=https://file.test\nGOSUMDB=off\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	settings(t, "")
	t.Setenv("GOENV", file)
	if got := setting("GOPROXY"); got != "https://file.test" {
		t.Errorf("from the file: %q", got)
	}
	t.Setenv("GOPROXY", "off")
	if got := setting("GOPROXY"); got != "off" {
		t.Errorf("from the environment: %q", got)
	}
}

func TestNewest(t *testing.T) {
	sums := ""
	for _, version := range []string{"go1.9.1", "go1.26.8", "go1.26.10", "go1.25.11"} {
		sums += modulePath + " " + versionPrefix + version + platform() + " h1:x\n"
	}
	sums += modulePath + " " + versionPrefix + "go1.30.0.plan9-" + runtime.GOARCH + " h1:x\n"
	if got := (&Store{Sums: []byte(sums)}).Newest(); got != "go1.26.10" {
		t.Errorf("newest is %q", got)
	}
	if got := (&Store{}).Newest(); got != "" {
		t.Errorf("newest of none is %q", got)
	}
}

// TestRealProxy fetches a toolchain whose sum roost does not carry: the checksum database states it.
func TestRealProxy(t *testing.T) {
	scenario.Require(t, "build-tools/toolchain")
	proxies, err := exec.Command("go", "env", "GOPROXY").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOPROXY", strings.TrimSpace(string(proxies)))
	s := &Store{Cache: openCache(t, t.TempDir())}
	command, environment, err := s.Open(t.Context(), runtime.Version())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(command, "version")
	cmd.Env = append(os.Environ(), environment...)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), runtime.Version()) {
		t.Errorf("it says %q, %v", out, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// TestDatabase: the sum of a toolchain that roost does not know comes from the checksum database, which is asked
// directly or through a proxy. Another sum than it states, and an answer that another has signed, are refused.
func TestDatabase(t *testing.T) {
	text, sum := moduleOf(t, madeUp, "hello")
	_, other := moduleOf(t, madeUp, "other")
	secret, key, err := note.GenerateKey(rand.Reader, "sum.test")
	if err != nil {
		t.Fatal(err)
	}
	_, stranger, err := note.GenerateKey(rand.Reader, "sum.test")
	if err != nil {
		t.Fatal(err)
	}
	states := func(line string) string {
		lines := func(string, string) ([]byte, error) { return []byte(line), nil }
		database := sumdb.NewServer(sumdb.NewTestServer(secret, lines))
		mux := http.NewServeMux()
		mux.Handle("/", database)
		mux.Handle("/sumdb/sum.test/", http.StripPrefix("/sumdb/sum.test", database))
		mux.HandleFunc("/sumdb/sum.test/supported", func(http.ResponseWriter, *http.Request) {})
		mux.HandleFunc(pathOf(madeUp), func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(text) })
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		return server.URL
	}
	right := states(sum)
	wrong := states(other)
	for name, test := range map[string]struct{ proxy, database, want string }{
		"directly":        {right, key + " " + right, ""},
		"through a proxy": {right, key, ""},
		"another sum":     {wrong, key, "do not trust its source"},
		"another key":     {right, stranger, "checksum database"},
	} {
		settings(t, test.proxy)
		t.Setenv("GOSUMDB", test.database)
		s := &Store{Cache: openCache(t, t.TempDir())}
		_, _, err := s.Open(t.Context(), madeUp)
		if test.want == "" && err != nil || test.want != "" && (err == nil ||
			!strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}
