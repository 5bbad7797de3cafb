package repository

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/filesystem"
	"github.com/kopia/kopia/repo/blob/s3"
	"github.com/kopia/kopia/repo/blob/sharded"
	"golang.org/x/time/rate"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// ErrMissing reports that a target has no repository.
var ErrMissing = errors.New("it has no repository; check its location, or if somebody has deleted locked backups, " +
	"read them with --as-of")

// withAdvice adds the next step to the error of the first request to a target.
func withAdvice(err error) error {
	if errors.Is(err, ErrMissing) || errors.Is(err, errNoResponse) || errors.Is(err, errNoVersions) {
		return err
	}
	return fmt.Errorf("%w; check the target, and its location and credentials in backup.data", err)
}

// connect returns the blobs of a target. It changes nothing there unless create is set.
// guard may be nil, as in [Config].
func connect(ctx context.Context, guard *egress.Guard, to *spec.BackupTarget, create bool) (blob.Storage, error) {
	if guard == nil {
		guard = &egress.Guard{Allow: func(netip.Addr) error { return nil }}
	}
	switch {
	case to.S3 != nil:
		return connectS3(ctx, to.S3, time.Time{})
	case to.SMB != nil:
		return connectSMB(ctx, *guard, to.SMB, create)
	}
	if _, err := os.Stat(filepath.Join(to.Directory, sharded.ParametersFile)); !create && err != nil {
		return nil, missing(err, fmt.Errorf("%w, and that it is mounted", ErrMissing)) // kopia would create the file
	}
	storage, err := filesystem.New(ctx, &filesystem.Options{Path: to.Directory}, create)
	if err != nil {
		return nil, err
	}
	return directoryStorage{storage, to.Directory}, nil
}

// missing replaces the error for a file that does not exist.
func missing(err, replacement error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return replacement
	}
	return err
}

// connectS3 returns the objects of a bucket, or their versions of a time unless that is zero.
func connectS3(ctx context.Context, to *spec.S3Bucket, asOf time.Time) (blob.Storage, error) {
	endpoint, err := url.Parse(to.Endpoint)
	if err != nil || to.AccessKey == "" || to.Password == "" { // kopia would search for other credentials
		return nil, errors.New("it needs an endpoint, an access key and a password")
	}
	options := &s3.Options{
		Endpoint: endpoint.Host, DoNotUseTLS: endpoint.Scheme == "http", RootCA: []byte(to.Authority),
		BucketName: to.Bucket, Region: cmp.Or(to.Region, "us-east-1"),
		AccessKeyID: to.AccessKey, SecretAccessKey: to.Password, Prefix: prefixOf(to), PointInTime: &asOf,
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return s3.New(ctx, options, false)
}

// prefixOf returns the prefix of the blobs. Without the slash, site1 would list and delete those of site1p.
func prefixOf(to *spec.S3Bucket) string {
	if to.Prefix == "" {
		return ""
	}
	return strings.TrimSuffix(to.Prefix, "/") + "/"
}

// target adds a rate limit, timeouts and retries to a storage, and hides its foreign objects.
type target struct {
	blob.Storage
	limiter  *rate.Limiter      // nil: none
	copies   map[blob.ID][]byte // authenticated blobs, which are not read from the storage
	progress func()             // may be nil
	lock     *objectLock        // nil unless it is a bucket that is written
}

// burst is the number of bytes that a rate limit lets pass without delay.
const burst = 1 << 20

func (t *target) reportProgress() {
	if t.progress != nil {
		t.progress()
	}
}

func (t *target) wait(ctx context.Context, size int) (err error) {
	for ; t.limiter != nil && size > 0 && err == nil; size -= burst {
		err = t.limiter.WaitN(ctx, min(size, burst))
		t.reportProgress()
	}
	return cmp.Or(ctx.Err(), err)
}

func (t *target) GetBlob(ctx context.Context, id blob.ID, offset, length int64, out blob.OutputBuffer) error {
	if data, ok := t.copies[id]; ok && length < 0 {
		out.Reset()
		_, err := out.Write(data)
		return err
	}
	err := t.do(ctx, func(ctx context.Context) error { return t.Storage.GetBlob(ctx, id, offset, length, out) })
	if err == nil {
		err = t.wait(ctx, out.Length())
	}
	if err == nil || errors.Is(err, blob.ErrBlobNotFound) {
		return err
	}
	if info, statErr := t.GetMetadata(ctx, id); statErr == nil && info.Length < offset+length {
		return fmt.Errorf("blob %s is truncated: %w", id, blob.ErrInvalidRange)
	}
	return outage{err}
}

// PutBlob asks for the time itself. Kopia's S3 storage would replace the error of the upload with "not found".
func (t *target) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, options blob.PutOptions) error {
	if err := t.wait(ctx, data.Length()); err != nil {
		return err
	}
	written := options.GetModTime
	options.GetModTime = nil
	if err := t.beginLock(ctx); err != nil {
		return err
	}
	err := t.do(ctx, func(ctx context.Context) error {
		return t.Storage.PutBlob(ctx, id, data, t.lock.addTo(id, options))
	})
	if err != nil || written == nil {
		return err
	}
	info, err := t.GetMetadata(ctx, id)
	*written = info.Timestamp
	return err
}

func (t *target) GetMetadata(ctx context.Context, id blob.ID) (info blob.Metadata, err error) {
	err = t.do(ctx, func(ctx context.Context) (err error) {
		info, err = t.Storage.GetMetadata(ctx, id)
		return err
	})
	return info, err
}

func (t *target) DeleteBlob(ctx context.Context, id blob.ID) error {
	if err := t.beginLock(ctx); err != nil {
		return err
	}
	return t.do(ctx, func(ctx context.Context) error { return t.Storage.DeleteBlob(ctx, id) })
}

// list returns the repository's blobs that have a prefix. An interrupted list never counts as complete.
func (t *target) list(ctx context.Context, prefix blob.ID) (out []blob.Metadata, err error) {
	err = t.do(ctx, func(ctx context.Context) error {
		out = nil
		return t.Storage.ListBlobs(ctx, prefix, func(m blob.Metadata) error {
			if ownName.MatchString(string(m.BlobID)) {
				out = append(out, m)
			}
			t.reportProgress()
			return nil
		})
	})
	return out, err
}

func (t *target) ListBlobs(ctx context.Context, prefix blob.ID, visit func(blob.Metadata) error) error {
	blobs, err := t.list(ctx, prefix)
	if err != nil {
		return err
	}
	return visitAll(blobs, visit)
}

func visitAll(blobs []blob.Metadata, visit func(blob.Metadata) error) error {
	for _, m := range blobs {
		if err := visit(m); err != nil {
			return err
		}
	}
	return nil
}

// buffer is a small blob in memory.
type buffer struct{ data []byte }

func (b *buffer) Length() int { return len(b.data) }
func (b *buffer) Reset()      { b.data = nil }

func (b *buffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > 1<<20 {
		return 0, errors.New("the blob is too large")
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

func (b *buffer) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(b.data).WriteTo(w) }

func (b *buffer) Reader() io.ReadSeekCloser {
	return struct {
		io.ReadSeeker
		io.Closer
	}{bytes.NewReader(b.data), io.NopCloser(nil)}
}

// readBlob returns a small blob, or nil if it does not exist.
func readBlob(ctx context.Context, from blob.Reader, id blob.ID) ([]byte, error) {
	var out buffer
	if err := from.GetBlob(ctx, id, 0, -1, &out); err != nil && !errors.Is(err, blob.ErrBlobNotFound) {
		return nil, err
	}
	return out.data, nil
}
