package depot_test

import (
	"bytes"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/release"
	"roost/images/release/releasetest"
)

// deltaSite is a source depot with versions 1 and 2, and a site that has version 1.
type deltaSite struct {
	key          *ecdsa.PrivateKey
	one, two     *deltatest.Release
	source, site *depot.Depot
	base, target *depot.Release
	dir          string // of the site

	mu sync.Mutex
	// intercept, if set, handles a request in place of the registry.
	intercept func(w http.ResponseWriter, r *http.Request, registry http.Handler)
	uploaded  int64 // bytes of blobs that the registry received
	notes     []string
	progress  depot.Progress
}

func newDeltaSite(t *testing.T, seed byte) *deltaSite {
	t.Helper()
	return newDeltaSiteOf(t, deltatest.New(t, "1", 1), deltatest.New(t, "2", seed))
}

func newDeltaSiteOf(t *testing.T, one, two *deltatest.Release) *deltaSite {
	t.Helper()
	s := &deltaSite{key: releasetest.Key(t), one: one, two: two,
		source: depottest.Open(t, "oci:"+tempDir(t)), dir: t.TempDir()}
	s.base = s.one.Publish(t, s.source, s.key)
	s.target = s.two.Publish(t, s.source, s.key)
	s.one.Publish(t, depottest.Open(t, "oci:"+s.dir), s.key)
	admit := func(b release.Bundle) error {
		_, err := release.Verify(b, release.Policy{Keys: []*ecdsa.PublicKey{&s.key.PublicKey}})
		return err
	}
	g, err := depot.NewRegistry(s.dir, depot.RegistryConfig{Allow: allowAll, Admit: admit})
	if err != nil {
		t.Fatal(err)
	}
	counted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch {
			s.uploaded += r.ContentLength
		}
		g.ServeHTTP(w, r)
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.intercept != nil {
			s.intercept(w, r, counted)
		} else {
			counted(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s.site, err = depot.Open(t.Context(), "docker://"+server.Listener.Addr().String(),
		depot.Options{Retries: 1, Pause: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.site.Close() })
	return s
}

func (s *deltaSite) push(t *testing.T, r *depot.Release) error {
	s.notes = nil
	_, err := depot.Copy(t.Context(), r, s.site, depot.CopyOptions{SendDelta: true,
		Notify:   func(note string) { s.notes = append(s.notes, note) },
		Progress: func(p depot.Progress) { s.progress = p }})
	return err
}

// check verifies that the site has all of version 2, and that the last note of the push contains a text.
func (s *deltaSite) check(t *testing.T, note string) *depot.Release {
	t.Helper()
	if len(s.notes) == 0 || !strings.Contains(s.notes[len(s.notes)-1], note) {
		t.Errorf("notes %q, want %q", s.notes, note)
	}
	r, err := s.site.Get(t.Context(), "edge:2")
	if err != nil {
		t.Fatal(err)
	}
	attached, err := r.Attachments(t.Context())
	if err != nil || len(attached) != 2 || !bytes.Equal(attached[images.MediaTypeSBOM], s.two.Parts[delta.KindSBOM]) {
		t.Errorf("%d attachments, %v", len(attached), err)
	}
	if problems, err := depot.Check(s.dir, true); err != nil || len(problems) > 0 {
		t.Errorf("the site's depot is damaged: %v, %v", problems, err)
	}
	return r
}

func (s *deltaSite) makeDelta(t *testing.T) *depot.Delta {
	t.Helper()
	d, err := depot.MakeDelta(t.Context(), s.base, s.target, depot.DeltaOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func (s *deltaSite) hasDelta(t *testing.T, r *depot.Release) bool {
	t.Helper()
	d, err := r.FetchDelta(t.Context(), s.base.Manifest.Digest, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return d != nil
}

func TestPushDelta(t *testing.T) {
	s := newDeltaSite(t, 1)
	if err := s.push(t, s.target); err != nil {
		t.Fatal(err)
	}
	pushed := s.check(t, "rebuilding")
	if p := s.progress; s.uploaded > 90e3 || p.Done != p.Total || p.Total > s.uploaded || p.Saved < 1e6 {
		t.Errorf("sent %d bytes, and reported %+v", s.uploaded, p)
	}
	if !s.hasDelta(t, pushed) || !s.hasDelta(t, s.target) {
		t.Error("the site or the source did not keep the delta")
	}
	before := s.uploaded
	stored := s.progress.Saved + 2*s.progress.Total // the parts and the delta
	if err := s.push(t, s.target); err != nil || s.uploaded != before || len(s.notes) > 0 {
		t.Errorf("a repeated push sent %d bytes: %q, %v", s.uploaded-before, s.notes, err)
	}
	for _, keep := range []bool{false, true} {
		to := depottest.Open(t, "oci:"+tempDir(t))
		copied, err := depot.Copy(t.Context(), pushed, to, depot.CopyOptions{KeepDeltas: keep})
		if err != nil || s.hasDelta(t, copied) != keep {
			t.Errorf("copy with KeepDeltas %t: %v", keep, err)
		}
	}
	if err := s.site.Remove(t.Context(), pushed); err != nil {
		t.Fatal(err)
	}
	if freed, err := depot.Prune(s.dir, -time.Hour); err != nil || freed < stored {
		t.Errorf("removing the release freed %d bytes, %v", freed, err)
	}
}

// TestPushDeltaResumes breaks the link for good at each upload and at the rebuild. The next push makes the delta again,
// and repeats no blob.
func TestPushDeltaResumes(t *testing.T) {
	var want int64
	for cut := 0; cut <= 7; cut++ { // never; four layers, the document, the config; the rebuild
		s := newDeltaSite(t, 1)
		file := filepath.Join(t.TempDir(), "both")
		if err := depot.Export(t.Context(), file, depot.CopyOptions{}, s.base, s.target); err != nil {
			t.Fatal(err)
		}
		r, err := depottest.Open(t, file).Get(t.Context(), "2")
		if err != nil {
			t.Fatal(err)
		}
		posts := 0
		s.intercept = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
			if r.Method == http.MethodPost {
				posts++
			}
			if cut > 0 && posts >= cut {
				panic(http.ErrAbortHandler)
			}
			registry.ServeHTTP(w, r)
		}
		if err := s.push(t, r); cut > 0 {
			if err == nil {
				t.Fatalf("cut %d: the push succeeded", cut)
			}
			s.intercept = nil
			if err := s.push(t, r); err != nil {
				t.Fatal(err)
			}
		} else {
			want = s.uploaded
		}
		s.check(t, "rebuilding")
		if (s.uploaded-want) > 4 || s.uploaded == 0 { // signatures differ in length
			t.Errorf("cut %d: sent %d bytes, want %d", cut, s.uploaded, want)
		}
	}
}

// withEncoder makes the site announce another encoder.
func withEncoder(encoder string) func(*testing.T, *deltaSite) {
	return func(_ *testing.T, s *deltaSite) {
		s.intercept = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
			if r.URL.Path != "/v2/" {
				registry.ServeHTTP(w, r)
			} else if encoder != "" {
				w.Header().Set("Roost-Delta-Encoder", encoder)
			}
		}
	}
}

// withLayers gives the site a delta whose root patch was changed, with valid digests.
func withLayers(change func(s *deltaSite, patch []byte) []byte) func(*testing.T, *deltaSite) {
	return func(t *testing.T, s *deltaSite) {
		s.intercept = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
			if strings.HasSuffix(r.URL.Path, "/rebuild") {
				r.Body = io.NopCloser(bytes.NewReader(changeDelta(t, s, r.Body, change)))
			}
			registry.ServeHTTP(w, r)
		}
	}
}

func TestPushFallsBack(t *testing.T) {
	for name, test := range map[string]struct {
		seed    byte
		prepare func(*testing.T, *deltaSite)
		note    string
	}{
		"older site":        {1, withEncoder(""), "does not support deltas"},
		"other encoder":     {1, withEncoder("other"), "compresses images differently"},
		"unrelated content": {2, func(*testing.T, *deltaSite) {}, "would save less than 30 %"},
		"no common base": {1, func(t *testing.T, s *deltaSite) {
			if err := s.source.Remove(t.Context(), s.base); err != nil {
				t.Fatal(err)
			}
		}, "has none of the site's releases"},
		"no temporary directory": {1, func(t *testing.T, s *deltaSite) {
			t.Setenv("TMPDIR", filepath.Join(s.dir, "missing"))
		}, "cannot make a delta"},
		"truncated": {1, withLayers(func(_ *deltaSite, patch []byte) []byte {
			return patch[:len(patch)-1]
		}), "cannot apply patch"},
		"oversized": {1, withLayers(func(_ *deltaSite, patch []byte) []byte {
			return slices.Concat(patch, patch)
		}), "cannot apply patch"},
		"flipped bit": {1, withLayers(func(_ *deltaSite, patch []byte) []byte {
			patch[len(patch)/2] ^= 1
			return patch
		}), "cannot apply patch"},
		"another base": {1, withLayers(func(s *deltaSite, _ []byte) []byte {
			var patch bytes.Buffer
			root := s.two.Parts[images.KindRoot]
			_ = delta.Encode(t.Context(), delta.Sparse, &patch, root, bytes.NewReader(root))
			return patch.Bytes()
		}), "root hash"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDeltaSite(t, test.seed)
			test.prepare(t, s)
			if err := s.push(t, s.target); err != nil {
				t.Fatal(err)
			}
			if s.hasDelta(t, s.check(t, test.note)) || s.progress.Saved != 0 {
				t.Errorf("the site kept the delta, or the progress is %+v", s.progress)
			}
		})
	}
}

// changeDelta returns a rebuild request with another root patch, which it stores at the site.
func changeDelta(t *testing.T, s *deltaSite, body io.Reader, change func(*deltaSite, []byte) []byte) []byte {
	var request struct {
		Manifest   []byte `json:"manifest"`
		Signatures any    `json:"signatures"`
		Delta      []byte `json:"delta"`
	}
	err := json.NewDecoder(body).Decode(&request)
	d, parseErr := release.ParseDelta(request.Delta)
	if err := errors.Join(err, parseErr); err != nil {
		t.Error(err)
		return nil
	}
	layer := &d.Patches[images.KindRoot][0]
	patch, readErr := os.ReadFile(filepath.Join(s.dir, "blobs/sha256", layer.Digest.Hex()))
	patch = change(s, patch)
	layer.Digest = images.DigestOf(patch)
	layer.Size = int64(len(patch))
	writeErr := os.WriteFile(filepath.Join(s.dir, "blobs/sha256", layer.Digest.Hex()), patch, 0o644)
	request.Delta, err = d.Encode()
	out, marshalErr := json.Marshal(request)
	if err := errors.Join(readErr, writeErr, err, marshalErr); err != nil {
		t.Error(err)
	}
	return out
}

// TestPushOtherBuilder pushes a release whose blobs this program's encoder does not reproduce.
func TestPushOtherBuilder(t *testing.T) {
	s := newDeltaSite(t, 1)
	p := s.two.Publication(t, s.key)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderCRC(false))
	if err == nil {
		err = os.WriteFile(p.Parts[images.KindRoot], encoder.EncodeAll(s.two.Parts[images.KindRoot], nil), 0o644)
	}
	if err == nil {
		s.target, err = s.source.Publish(t.Context(), p)
	}
	if err := errors.Join(err, s.push(t, s.target)); err != nil {
		t.Fatal(err)
	}
	s.check(t, "compresses images differently")
}

// TestDeltaNeedsSpace uses a target that declares more bytes than the disk has.
func TestDeltaNeedsSpace(t *testing.T) {
	s := newDeltaSite(t, 1)
	if err := s.makeDelta(t).Attach(t.Context(), s.target); err != nil {
		t.Fatal(err)
	}
	s.target.Document.UKI.Size = 1 << 60
	_, err := s.target.FetchDelta(t.Context(), s.base.Manifest.Digest, t.TempDir(), nil)
	if !errors.Is(err, depot.ErrNoSpace) {
		t.Errorf("got %v", err)
	}
}

// TestUntrustedDelta checks that the site rebuilds nothing for a release that it would not admit.
func TestUntrustedDelta(t *testing.T) {
	s := newDeltaSite(t, 1)
	r := deltatest.New(t, "3", 1).Publish(t, s.source, releasetest.Key(t))
	if err := s.push(t, r); !errors.Is(err, depot.ErrDenied) {
		t.Errorf("got %v", err)
	}
	root := filepath.Join(s.dir, "blobs/sha256", r.Manifest.Parts[images.KindRoot].Digest.Hex())
	if _, err := os.Stat(root); err == nil {
		t.Error("the site has the root image")
	}
}

func TestDeltaArchive(t *testing.T) {
	s := newDeltaSite(t, 1)
	file := filepath.Join(t.TempDir(), "delta.roost")
	dense, err := depot.MakeDelta(t.Context(), s.base, s.target, depot.DeltaOptions{Dense: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(dense.Export(t.Context(), file), dense.Close()); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || info.Size() > 110e3 {
		t.Errorf("the archive has %d bytes, %v", info.Size(), err)
	}
	r, err := depottest.Open(t, file).Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	host, _ := newRegistry(t)
	_, err = depot.Copy(t.Context(), r, depottest.Open(t, "docker://"+host), depot.CopyOptions{SendDelta: true})
	if err == nil || !strings.Contains(err.Error(), "not in the site's depot; push it first") {
		t.Errorf("a site without the base: %v", err)
	}
	withEncoder("other")(t, s)
	if err := s.push(t, r); err == nil || !strings.Contains(err.Error(), "differently; use a full archive") {
		t.Errorf("a site with another encoder: %v", err)
	}
	s.intercept = nil
	if err := s.push(t, r); err != nil {
		t.Fatal(err)
	}
	s.check(t, "rebuilding")
}

func TestDamagedDeltaArchive(t *testing.T) {
	s := newDeltaSite(t, 1)
	file := filepath.Join(t.TempDir(), "delta.roost")
	d := s.makeDelta(t)
	if err := d.Export(t.Context(), file); err != nil {
		t.Fatal(err)
	}
	data := mustRead(t, file)
	header := bytes.Index(data, []byte("blobs/sha256/"+d.Patches[images.KindRoot][0].Digest.Hex()))
	data[header+4096] ^= 1
	if err := os.WriteFile(file, data, 0o644); err != nil {
		t.Fatal(err)
	}
	r, err := depottest.Open(t, file).Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.push(t, r); err == nil || !strings.Contains(err.Error(), "the archive is damaged") ||
		strings.Contains(err.Error(), "only a delta") {
		t.Errorf("got %v", err)
	}
}

// TestFetchDelta interrupts a host's download in the middle of a layer, and then resumes and applies it.
func TestFetchDelta(t *testing.T) {
	s := newDeltaSite(t, 1)
	if err := s.push(t, s.target); err != nil {
		t.Fatal(err)
	}
	r := s.check(t, "rebuilding")
	dir := t.TempDir()
	if d, err := r.FetchDelta(t.Context(), r.Manifest.Digest, dir, nil); d != nil || err != nil {
		t.Errorf("found a delta for another base: %v", err)
	}
	var ranges []string
	broken := true
	s.intercept = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
		response := httptest.NewRecorder()
		registry.ServeHTTP(response, r)
		ranges = append(ranges, r.Header.Get("Range"))
		if !broken || response.Body.Len() < 20e3 {
			registry.ServeHTTP(w, r)
			return
		}
		if r.Header.Get("Range") == "" {
			w.Write(response.Body.Bytes()[:20e3])
			w.(http.Flusher).Flush()
		}
		panic(http.ErrAbortHandler)
	}
	if _, err := r.FetchDelta(t.Context(), s.base.Manifest.Digest, dir, nil); err == nil {
		t.Fatal("the download succeeded")
	}
	s.mu.Lock()
	broken = false
	ranges = nil
	s.mu.Unlock()
	d, err := r.FetchDelta(t.Context(), s.base.Manifest.Digest, dir, nil)
	if err != nil || !slices.Contains(ranges, "bytes=20000-") {
		t.Fatalf("requested the ranges %q: %v", ranges, err)
	}
	root, err := d.Apply(t.Context(), images.KindRoot, bytes.NewReader(s.one.Parts[images.KindRoot]))
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if got, err := io.ReadAll(root); err != nil || !bytes.Equal(got, s.two.Parts[images.KindRoot]) {
		t.Errorf("the root image differs: %v", err)
	}
}

// TestDeltaOnDemand checks that the site makes a missing delta once, and only for a host with a rate limit.
func TestDeltaOnDemand(t *testing.T) {
	s := newDeltaSite(t, 1)
	s.two.Publish(t, depottest.Open(t, "oci:"+s.dir), s.key)
	var demands int
	var host string
	s.intercept = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
		host = r.Host
		if strings.Contains(r.URL.Path, "/_roost/delta/") {
			demands++
		}
		registry.ServeHTTP(w, r)
	}
	unlimited, err := s.site.Get(t.Context(), "edge:2")
	if err != nil || s.hasDelta(t, unlimited) {
		t.Fatalf("a host without a limit got a delta: %v", err)
	}
	site, err := depot.Open(t.Context(), "docker://"+host, depot.Options{Rate: func() int64 { return 1e9 }})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	limited, err := site.Get(t.Context(), "edge:2")
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range []*depot.Release{limited, limited, unlimited} {
		if !s.hasDelta(t, r) || demands != 1 {
			t.Errorf("host %d has no delta, or the site had %d requests", i, demands)
		}
	}
	if d, err := limited.FetchDelta(t.Context(), images.DigestOf(nil), t.TempDir(), nil); d != nil || err != nil {
		t.Errorf("a base that the site does not have: %v, %v", d, err)
	}
	older, err := site.Get(t.Context(), "edge:1")
	if err != nil {
		t.Fatal(err)
	}
	if d, err := older.FetchDelta(t.Context(), limited.Manifest.Digest, t.TempDir(), nil); d != nil || err != nil {
		t.Errorf("a downgrade: %v, %v", d, err)
	}
	if problems, err := depot.Check(s.dir, true); err != nil || len(problems) > 0 {
		t.Errorf("the site's depot is damaged: %v, %v", problems, err)
	}
}

// TestLargeDelta checks a patch of several layers.
func TestLargeDelta(t *testing.T) {
	s := newDeltaSite(t, 1)
	uki := make([]byte, release.DeltaLayer+1000)
	rand.NewChaCha8([32]byte{}).Read(uki)
	s.two.Parts[images.KindUKI] = uki
	s.two.Document.UKI = images.Part{Digest: images.DigestOf(uki), Size: int64(len(uki))}
	s.target = s.two.Publish(t, s.source, s.key)
	d := s.makeDelta(t)
	if err := d.Attach(t.Context(), s.target); err != nil || len(d.Patches[images.KindUKI]) != 2 {
		t.Fatalf("%d layers, %v", len(d.Patches[images.KindUKI]), err)
	}
	fetched, err := s.target.FetchDelta(t.Context(), s.base.Manifest.Digest, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	content, err := fetched.Apply(t.Context(), images.KindUKI, bytes.NewReader(s.one.Parts[images.KindUKI]))
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	if got, err := io.ReadAll(content); err != nil || !bytes.Equal(got, uki) {
		t.Errorf("the UKI differs: %v", err)
	}
}
