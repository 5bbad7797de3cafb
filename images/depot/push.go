package depot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/images"
	"roost/images/release"
)

// headerDatabase is sent by GitLab registries that store only manifests of known media types.
const headerDatabase = "Gitlab-Container-Registry-Database-Enabled"

// prepare marks repository as a push destination. If the registry may reject the media types of a release, it first
// pushes an empty release, because real parts have hundreds of megabytes. GitLab deletes that untagged probe within a
// day.
func (s *remote) prepare(ctx context.Context, repository string) error {
	s.mu.Lock()
	s.destinations[repository] = true
	s.mu.Unlock()
	_, header, err := s.get(ctx, request{
		method: http.MethodGet, repository: repository, want: []int{http.StatusOK},
	}, maxManifest)
	if refused(err) {
		return nil // the push itself has clearer errors
	}
	if err != nil || header.Get(headerDatabase) != "true" {
		return err
	}
	empty, err := release.BuildEmpty()
	if err != nil {
		return err
	}
	err = putAttachment(ctx, s, repository, string(images.DigestOf(empty.Manifest)), empty)
	if err != nil && strings.Contains(err.Error(), "unknown media type") {
		return fmt.Errorf("the registry does not store releases; use another one or, on a self-managed GitLab, "+
			"set REGISTRY_FF_DYNAMIC_MEDIA_TYPES=true in its environment: %w", err)
	}
	return err
}

func (s *remote) hasBlob(ctx context.Context, repository string, d release.Descriptor) (bool, error) {
	_, header, err := s.get(ctx, request{
		method: http.MethodHead, repository: repository, path: repository + "/blobs/" + string(d.Digest),
		want: []int{http.StatusOK},
	}, 0)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if length := header.Get("Content-Length"); length != "" && length != strconv.FormatInt(d.Size, 10) {
		return false, fmt.Errorf("the registry holds blob %s with %s bytes instead of %d: %w", d.Digest,
			length, d.Size, ErrCorrupt)
	}
	return true, nil
}

// putBlob uploads a blob in one session. After a broken connection, it resumes at the offset that the registry
// reports.
func (s *remote) putBlob(ctx context.Context, repository string, d release.Descriptor, open opener) error {
	if ok, err := s.hasBlob(ctx, repository, d); ok || err != nil {
		return err
	}
	u := &upload{remote: s, repository: repository, blob: d, open: open}
	reached := int64(0)
	for failures := 0; ; {
		err := u.attempt(ctx)
		if errors.Is(err, ErrCorrupt) {
			u.cancel(ctx)
		}
		if err == nil || ctx.Err() != nil || permanent(err) && !u.resumeRejected() {
			return err
		}
		failures++
		if failures > s.retry.retries {
			return fmt.Errorf("gave up upload at byte %d of %d after %d attempts: %w", u.offset, d.Size, failures, err)
		}
		if err := s.retry.wait(ctx, failures, err); err != nil {
			return err
		}
		u.resume(ctx, err)
		if u.offset > reached {
			failures = 0
			reached = u.offset
		}
	}
}

// upload is the state of one blob upload.
type upload struct {
	*remote
	repository string
	blob       release.Descriptor
	open       opener
	location   string // session URL; "" before the session starts
	offset     int64  // bytes that the registry has
	ahead      int64  // bytes by which this registry overstates what it has
	resumed    bool   // the session was resumed after an interruption
}

// resumeRejected reports whether the registry rejected the result of a resumed session. A new session may succeed.
func (u *upload) resumeRejected() bool { return u.resumed && u.location == "" }

// attempt uploads until the blob is complete or an error occurs.
func (u *upload) attempt(ctx context.Context) error {
	watch := newSendWatchdog(ctx, u.retry.stall)
	defer watch.cancel(nil)
	err := u.send(watch.ctx, watch)
	if err != nil && errors.Is(context.Cause(watch.ctx), ErrStalled) {
		return ErrStalled
	}
	return err
}

func (u *upload) send(ctx context.Context, watch *sendWatchdog) error {
	if u.location == "" {
		if err := u.begin(ctx); err != nil {
			return err
		}
	}
	if u.offset < u.blob.Size {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		source, err := u.open(reading, u.offset)
		if err != nil {
			return err
		}
		defer source.Close()
		left := u.blob.Size - u.offset
		body := &revocableReader{r: watch.reader(throttle(reading, io.LimitReader(source, left), u.rate))}
		header := http.Header{"Content-Type": {"application/octet-stream"}, headerBlob: {string(u.blob.Digest)}}
		if u.offset > 0 { // registries treat a request with a range as a chunk, and some limit chunk size
			header.Set("Content-Range", fmt.Sprintf("%d-%d", u.offset, u.blob.Size-1))
		}
		err = u.session(ctx, request{
			method: http.MethodPatch, path: u.location, body: body, length: left, header: header,
			want: []int{http.StatusAccepted, http.StatusNoContent, http.StatusCreated}, // Amazon ECR returns 201
		})
		if err != nil {
			stop() // otherwise a slow source delays the error
		}
		if u.resumed && errors.Is(err, ErrNotFound) { // another push has taken the session over
			u.location = ""
		}
		body.revoke()
		if err == nil {
			err = expectEOF(source)
		}
		if err != nil {
			return err
		}
		u.offset = u.blob.Size
	}
	return u.finish(ctx)
}

// begin opens a session. In a registry of Roost, it continues an interrupted upload of the same blob.
func (u *upload) begin(ctx context.Context) error {
	u.offset = 0
	u.resumed = false
	err := u.session(ctx, request{
		method: http.MethodPost, path: u.repository + "/blobs/uploads/", want: []int{http.StatusAccepted},
		header: http.Header{headerBlob: {string(u.blob.Digest)}},
	})
	if errors.Is(err, ErrNotFound) {
		return fmt.Errorf("the registry does not create repository %s on push; create it there and try again "+
			"(Amazon ECR: aws ecr create-repository --repository-name %[1]s): %w", u.repository, err)
	}
	return err
}

// revocableReader is a request body that can be detached from its source. The HTTP client may continue reading after a
// registry has responded early, while the caller needs to close or read the source.
type revocableReader struct {
	mu sync.Mutex
	r  io.Reader // nil once revoked
}

func (l *revocableReader) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.r == nil {
		return 0, errors.New("the request has finished")
	}
	return l.r.Read(p)
}

// revoke waits for a read in progress and makes later reads fail.
func (l *revocableReader) revoke() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r = nil
}

// expectEOF reads the end of source, where a verifying reader checks its digest. The registry would also reject a
// corrupt blob, but its error would not show whether a retry can help.
func expectEOF(source io.Reader) error {
	var extra [1]byte
	n, err := io.ReadFull(source, extra[:])
	if n > 0 {
		return fmt.Errorf("blob is longer than its descriptor states: %w", ErrCorrupt)
	}
	if err != io.EOF {
		return err
	}
	return nil
}

// cancel asks the registry to discard the upload. Errors are ignored, because registries expire abandoned uploads.
func (u *upload) cancel(ctx context.Context) {
	if u.location == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, u.retry.stall)
	defer cancel()
	_ = u.session(ctx, request{method: http.MethodDelete, path: u.location, want: []int{http.StatusNoContent,
		http.StatusOK, http.StatusAccepted}})
}

// session sends a request of the upload and records the location for the next one.
func (u *upload) session(ctx context.Context, q request) error {
	q.repository = u.repository
	resp, err := u.do(ctx, q)
	if err != nil {
		return err
	}
	location, err := resp.Location()
	if err != nil && (u.location == "" || !errors.Is(err, http.ErrNoLocation)) {
		return errors.Join(fmt.Errorf("cannot use upload location: %w", err), resp.Body.Close())
	}
	if err == nil {
		u.location = location.String()
	}
	if n, err := strconv.ParseInt(resp.Header.Get(headerResumed), 10, 64); err == nil && n > 0 {
		u.offset = min(n, u.blob.Size)
		u.resumed = true
	}
	return resp.Body.Close()
}

func (u *upload) finish(ctx context.Context) error {
	target, err := url.Parse(u.location)
	if err != nil {
		return err
	}
	query := target.Query()
	query.Set("digest", string(u.blob.Digest))
	target.RawQuery = query.Encode()
	resp, err := u.do(ctx, request{
		method: http.MethodPut, repository: u.repository, path: target.String(),
		want:   []int{http.StatusCreated, http.StatusNoContent},
		header: http.Header{"Content-Type": {"application/octet-stream"}},
	})
	if err != nil {
		u.location = "" // a rejected session cannot be reused
		return err
	}
	return resp.Body.Close()
}

// resume asks the registry for the current offset of the session. If the registry does not report one, or rejects it,
// the upload restarts. Forgejo and Quay report one byte too many, so a rejected offset is first retried one byte
// lower.
func (u *upload) resume(ctx context.Context, cause error) {
	misplaced := statusOf(cause) == http.StatusRequestedRangeNotSatisfiable
	if u.location == "" || misplaced && u.ahead > 0 {
		u.location = ""
		u.offset = 0
		return
	}
	if misplaced {
		u.ahead = 1
	}
	_, header, err := u.getOnce(ctx, request{
		method: http.MethodGet, repository: u.repository, path: u.location,
		want: []int{http.StatusNoContent, http.StatusOK},
	}, maxManifest)
	offset, ok := rangeEnd(header.Get("Range"))
	if err != nil || !ok || offset > u.blob.Size || offset <= u.ahead {
		u.location = ""
		u.offset = 0
		return
	}
	u.offset = offset - u.ahead
	u.resumed = true
}

// rangeEnd parses "0-N" as N+1 bytes. Some registries report an empty upload as "0-0" and would reject data at offset
// 1, so "0-0" counts as zero bytes.
func rangeEnd(s string) (int64, bool) {
	first, last, ok := strings.Cut(strings.TrimPrefix(s, "bytes="), "-")
	end, err := strconv.ParseInt(last, 10, 64)
	if !ok || first != "0" || err != nil || end < 0 {
		return 0, false
	}
	if end == 0 {
		return 0, true
	}
	return end + 1, true
}

func (s *remote) putManifest(ctx context.Context, repository, reference, mediaType string, data []byte) error {
	for n := 1; ; n++ {
		err := s.putManifestOnce(ctx, repository, reference, mediaType, data)
		if err == nil || permanent(err) || ctx.Err() != nil || n > s.retry.retries {
			return err
		}
		if err := s.retry.wait(ctx, n, err); err != nil {
			return err
		}
	}
}

func (s *remote) putManifestOnce(ctx context.Context, repository, reference, mediaType string, data []byte) error {
	watch := newSendWatchdog(ctx, s.retry.stall)
	defer watch.cancel(nil)
	resp, err := s.do(watch.ctx, request{
		method: http.MethodPut, repository: repository, path: repository + "/manifests/" + reference,
		header: http.Header{"Content-Type": {mediaType}}, body: bytes.NewReader(data), length: int64(len(data)),
		want: []int{http.StatusCreated},
	})
	if err != nil {
		if errors.Is(context.Cause(watch.ctx), ErrStalled) {
			err = ErrStalled
		}
		return err
	}
	return resp.Body.Close()
}

// sendWatchdog cancels a request when the peer neither reads nor responds. Its timeout is longer than that for
// downloads, because a registry may hash and sync the entire blob before it responds.
type sendWatchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	limit  time.Duration
}

func newSendWatchdog(ctx context.Context, stall time.Duration) *sendWatchdog {
	w := &sendWatchdog{limit: 4 * stall}
	ctx, cancel := context.WithCancelCause(ctx)
	w.timer = time.AfterFunc(w.limit, func() { cancel(ErrStalled) })
	w.ctx = ctx
	w.cancel = func(cause error) {
		w.timer.Stop()
		cancel(cause)
	}
	return w
}

// reader wraps r so that each read resets the watchdog.
func (w *sendWatchdog) reader(r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		w.timer.Reset(w.limit)
		return r.Read(p)
	})
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
