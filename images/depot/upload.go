package depot

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"roost/images"
	"roost/images/durable"
	"roost/images/release"
)

// Headers with which a push continues the upload of an earlier process, whose session URL it does not know. Other
// clients and registries ignore them.
const (
	headerBlob    = "Roost-Blob"    // request: the digest of the blob that is being uploaded
	headerResumed = "Roost-Resumed" // response: the bytes that a new session already has
)

// uploadDirectory holds two files per upload: ID with the data, and ID.json with the number of acknowledged bytes.
const uploadDirectory = "uploads"

// maxUploadAge is how long an upload may be idle before it is removed.
const maxUploadAge = 24 * time.Hour

// uploads tracks the unfinished uploads of a registry.
type uploads struct {
	layout  *layout
	path    string
	state   *durable.Dir
	maxBlob int64
	limit   int

	mu   sync.Mutex
	busy map[string]bool         // uploads with a request in progress
	sums map[string]*runningHash // hashes of uploads that this process started
}

// runningHash is the hash of the first n bytes of an upload. It avoids reading them again at the end.
type runningHash struct {
	hash.Hash
	n int64
}

// uploadState is the content of ID.json.
type uploadState struct {
	Size int64 `json:"size"` // bytes that are synced and acknowledged
	// The blob that the client named, if its last request was interrupted. A later upload of it takes this one over.
	Interrupted string `json:"interrupted,omitempty"`
}

func openUploads(l *layout, c RegistryConfig) (*uploads, error) {
	u := &uploads{layout: l, path: l.at(uploadDirectory), maxBlob: c.MaxBlob, limit: c.Uploads,
		busy: map[string]bool{}, sums: map[string]*runningHash{}}
	state, err := durable.Open(u.path, 0o600)
	if err != nil {
		return nil, err
	}
	u.state = state
	return u, u.sweep(time.Now())
}

func (u *uploads) file(id string) string { return filepath.Join(u.path, id) }

// sweep removes expired uploads, and state files whose data file is missing.
func (u *uploads) sweep(now time.Time) error {
	names, err := u.state.List()
	if err != nil {
		return err
	}
	for _, name := range names {
		id := strings.TrimSuffix(name, ".json")
		info, err := os.Stat(u.file(id))
		if err == nil && now.Sub(info.ModTime()) < maxUploadAge {
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := u.remove(id); err != nil {
			return err
		}
	}
	return nil
}

func (u *uploads) remove(id string) error {
	u.forget(id)
	return errors.Join(u.state.Remove(id), u.state.Remove(id+".json"))
}

// sum returns the running hash of an upload if it covers exactly size bytes.
func (u *uploads) sum(id string, size int64) *runningHash {
	u.mu.Lock()
	defer u.mu.Unlock()
	if sum := u.sums[id]; sum != nil && sum.n == size {
		return sum
	}
	return nil
}

func (u *uploads) forget(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.sums, id)
}

// claim marks an upload as busy, so that two requests cannot interleave their data.
func (u *uploads) claim(id string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.busy[id] {
		return httpErrorf(http.StatusConflict, "BLOB_UPLOAD_INVALID", "another request is writing this upload")
	}
	u.busy[id] = true
	return nil
}

func (u *uploads) release(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.busy, id)
}

// begin makes an upload and returns its size. It is empty unless an earlier upload of blob was interrupted.
func (u *uploads) begin(blob string) (id string, size int64, err error) {
	if err := u.sweep(time.Now()); err != nil {
		return "", 0, err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	names, err := u.state.List()
	if err != nil {
		return "", 0, err
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	id = hex.EncodeToString(random[:])
	for _, old := range names {
		if s, err := u.load(old); err == nil && blob != "" && s.Interrupted == blob && !u.busy[old] {
			return id, s.Size, u.move(old, id, s)
		}
	}
	if len(names) >= 2*u.limit {
		return "", 0, httpErrorf(http.StatusTooManyRequests, "TOOMANYREQUESTS", "%d uploads are in progress", u.limit)
	}
	if err := u.state.Create(id, nil); err != nil {
		return "", 0, err
	}
	u.sums[id] = &runningHash{Hash: sha256.New()}
	return id, 0, u.save(id, uploadState{})
}

// move gives an upload a new ID, so that its earlier client cannot write to it. The caller holds u.mu.
func (u *uploads) move(from, to string, s uploadState) error {
	if err := os.Rename(u.file(from), u.file(to)); err != nil {
		return err
	}
	u.sums[to] = u.sums[from]
	delete(u.sums, from)
	return errors.Join(u.save(to, s), u.state.Remove(from+".json"))
}

func (u *uploads) save(id string, s uploadState) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return u.state.Write(id+".json", data)
}

func (u *uploads) load(id string) (s uploadState, err error) {
	data, err := u.state.Read(id + ".json")
	if errors.Is(err, fs.ErrNotExist) {
		return s, httpErrorf(http.StatusNotFound, "BLOB_UPLOAD_UNKNOWN", "no upload %s", id)
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("cannot parse state of upload %s: %w", id, err)
	}
	return s, nil
}

// size returns how many bytes of an upload were acknowledged.
func (u *uploads) size(id string) (int64, error) {
	s, err := u.load(id)
	return s.Size, err
}

// add appends body to an upload and returns its new size. Data received before an error is kept so that the client can
// resume. If the disk is full, however, the upload is reset to its previous size.
func (u *uploads) add(id, blob string, body io.Reader) (int64, error) {
	size, err := u.size(id)
	if err != nil {
		return 0, err
	}
	f, err := os.OpenFile(u.file(id), os.O_WRONLY, 0)
	if err != nil {
		return size, err
	}
	defer f.Close()
	// A crash may have left data after the acknowledged bytes.
	if err := f.Truncate(size); err != nil {
		return size, err
	}
	if _, err := f.Seek(size, io.SeekStart); err != nil {
		return size, err
	}
	to := io.Writer(f)
	sum := u.sum(id, size)
	if sum != nil {
		to = io.MultiWriter(f, sum)
	}
	n, copyErr := io.Copy(to, io.LimitReader(body, u.maxBlob-size+1))
	if sum != nil {
		sum.n += n // after a failed write, n matches no size, so the hash is not used
	}
	switch {
	case noSpaceLeft(copyErr):
		u.forget(id)
		return size, noSpace(errors.Join(copyErr, f.Truncate(size)))
	case size+n > u.maxBlob:
		return size, errors.Join(httpErrorf(http.StatusRequestEntityTooLarge, "SIZE_INVALID", "blob limit is %d bytes",
			u.maxBlob), u.remove(id))
	}
	if err := f.Sync(); err != nil {
		u.forget(id)
		return size, noSpace(errors.Join(err, f.Truncate(size)))
	}
	state := uploadState{Size: size + n}
	if copyErr != nil {
		state.Interrupted = blob
	}
	if err := u.save(id, state); err != nil {
		return size, noSpace(err)
	}
	return size + n, copyErr
}

func noSpaceLeft(err error) bool { return errors.Is(noSpace(err), ErrNoSpace) }

// finish checks an upload against digest and makes it a blob.
func (u *uploads) finish(id string, digest images.Digest) error {
	size, err := u.size(id)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(u.file(id), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		return err
	}
	sum := u.sum(id, size)
	if sum == nil { // started before a restart
		sum = &runningHash{Hash: sha256.New()}
		if _, err := io.Copy(sum, f); err != nil {
			return err
		}
	}
	err = u.layout.commit(u.file(id), sum, release.Descriptor{Digest: digest, Size: size})
	if errors.Is(err, ErrCorrupt) {
		err = httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "%v", err)
	}
	return errors.Join(err, u.remove(id))
}

func (g *Registry) beginUpload(w http.ResponseWriter, r *http.Request, q route) error {
	query := r.URL.Query()
	if mount := query.Get("mount"); validDigest(mount) {
		if _, err := os.Stat(g.layout.blobPath(images.Digest(mount))); err == nil {
			created(w, q, images.Digest(mount))
			return nil
		}
	}
	digest := query.Get("digest")
	if digest != "" && !validDigest(digest) {
		return httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "digest %q: only SHA-256 is supported", digest)
	}
	id, size, err := g.uploads.begin(blobOf(r))
	if err != nil {
		return err
	}
	if digest != "" {
		return g.complete(w, r, q, id, images.Digest(digest))
	}
	if size > 0 {
		w.Header().Set(headerResumed, fmt.Sprint(size))
	}
	accepted(w, q, id, size)
	return nil
}

// blobOf returns the digest in headerBlob, or "".
func blobOf(r *http.Request) string {
	if blob := r.Header.Get(headerBlob); validDigest(blob) {
		return blob
	}
	return ""
}

func (g *Registry) uploadStatus(w http.ResponseWriter, _ *http.Request, q route) error {
	size, err := g.uploads.size(q.argument)
	if err != nil {
		return err
	}
	uploadHeader(w, q, q.argument, size)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (g *Registry) patchUpload(w http.ResponseWriter, r *http.Request, q route) error {
	if err := g.uploads.claim(q.argument); err != nil {
		return err
	}
	defer g.uploads.release(q.argument)
	if err := g.checkRange(w, r, q); err != nil {
		return err
	}
	size, err := g.uploads.add(q.argument, blobOf(r), g.timedBody(w, r))
	if err != nil {
		return clientGone(err)
	}
	accepted(w, q, q.argument, size)
	return nil
}

// checkRange rejects a chunk that does not start at the end of the upload, and reports the expected offset.
func (g *Registry) checkRange(w http.ResponseWriter, r *http.Request, q route) error {
	size, err := g.uploads.size(q.argument)
	if err != nil {
		return err
	}
	header := r.Header.Get("Content-Range")
	if header == "" {
		return nil
	}
	first, _, _ := strings.Cut(strings.TrimPrefix(header, "bytes "), "-")
	if first != fmt.Sprint(size) {
		uploadHeader(w, q, q.argument, size)
		return httpErrorf(http.StatusRequestedRangeNotSatisfiable, "BLOB_UPLOAD_INVALID",
			"chunk begins at %s, the upload has %d bytes", first, size)
	}
	return nil
}

func (g *Registry) finishUpload(w http.ResponseWriter, r *http.Request, q route) error {
	digest := r.URL.Query().Get("digest")
	if !validDigest(digest) {
		return httpErrorf(http.StatusBadRequest, "DIGEST_INVALID", "digest %q: only SHA-256 is supported", digest)
	}
	return g.complete(w, r, q, q.argument, images.Digest(digest))
}

// complete receives the last bytes of an upload and commits it as a blob.
func (g *Registry) complete(w http.ResponseWriter, r *http.Request, q route, id string, digest images.Digest) error {
	if err := g.uploads.claim(id); err != nil {
		return err
	}
	defer g.uploads.release(id)
	q.argument = id
	if err := g.checkRange(w, r, q); err != nil {
		return err
	}
	if _, err := g.uploads.add(id, "", g.timedBody(w, r)); err != nil {
		return clientGone(err)
	}
	if err := g.uploads.finish(id, digest); err != nil {
		return err
	}
	created(w, q, digest)
	return nil
}

func (g *Registry) cancelUpload(w http.ResponseWriter, _ *http.Request, q route) error {
	if err := g.uploads.claim(q.argument); err != nil {
		return err
	}
	defer g.uploads.release(q.argument)
	if _, err := g.uploads.size(q.argument); err != nil {
		return err
	}
	if err := g.uploads.remove(q.argument); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// timedBody returns the body of r with the stall timeout applied to each read.
func (g *Registry) timedBody(w http.ResponseWriter, r *http.Request) io.Reader {
	control := http.NewResponseController(w)
	return readerFunc(func(p []byte) (int, error) {
		_ = control.SetReadDeadline(time.Now().Add(g.config.Stall)) // no timeout if deadlines are unsupported
		// Aborting a request cancels its context and then sets a deadline, which the line above may have overwritten.
		if err := r.Context().Err(); err != nil {
			return 0, err
		}
		return r.Body.Read(p)
	})
}

// clientGone converts the error of a truncated request body into a client error.
func clientGone(err error) error {
	var f *httpError
	if errors.As(err, &f) || errors.Is(err, ErrNoSpace) {
		return err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.Canceled) ||
		errors.Is(err, os.ErrDeadlineExceeded) {
		return httpErrorf(http.StatusBadRequest, "BLOB_UPLOAD_INVALID", "the body ended early")
	}
	return err
}

func accepted(w http.ResponseWriter, q route, id string, size int64) {
	uploadHeader(w, q, id, size)
	w.WriteHeader(http.StatusAccepted)
}

func uploadHeader(w http.ResponseWriter, q route, id string, size int64) {
	w.Header().Set("Location", "/v2/"+q.repository+"/blobs/uploads/"+id)
	w.Header().Set("Docker-Upload-Uuid", id)
	w.Header().Set("Range", fmt.Sprintf("0-%d", max(size-1, 0)))
}

func created(w http.ResponseWriter, q route, digest images.Digest) {
	w.Header().Set("Location", "/v2/"+q.repository+"/blobs/"+string(digest))
	w.Header().Set("Docker-Content-Digest", string(digest))
	w.WriteHeader(http.StatusCreated)
}

// readBody reads an entire request body of at most limit bytes.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return nil, httpErrorf(http.StatusRequestEntityTooLarge, "SIZE_INVALID", "at most %d bytes", limit)
	}
	if err != nil {
		return nil, httpErrorf(http.StatusBadRequest, "MANIFEST_INVALID", "the body ended early")
	}
	return data, nil
}
