package repository

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/kopia/kopia/repo/blob"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"roost/appliance/spec"
)

// Each blob that a restore needs is locked in compliance mode when it is written, for the period and a margin. The
// site extends all locks within that margin. A deletion or a new version then only hides a version that remains.

// lockBlob is written first by each process that changes a locked repository. Its time is the target's. It is locked
// for only the period, so while its version of some time exists, all other blobs of that time exist too.
const lockBlob = "roost.lock" // frozen: part of the format

// objectLock computes the ends of locks. The local clock has no influence on them, because nobody can shorten one.
type objectLock struct {
	bucket *spec.S3Bucket
	period time.Duration // 0: nothing is locked

	mu       sync.Mutex
	measured time.Time // local time of the measurement, with a monotonic reading; zero before the first write
	remote   time.Time // the target's time then
}

func (l *objectLock) isOn() bool { return l != nil && l.period > 0 }

// now returns the target's time.
func (l *objectLock) now() time.Time { return l.remote.Add(time.Since(l.measured)) }

func (l *objectLock) end() time.Time { return l.now().Add(l.period + spec.LockMargin(l.period)) }

// periodUntil returns the period that kopia must add to its wall clock to get a time.
func periodUntil(end time.Time) time.Duration { return time.Until(end.Round(0)) }

// needsLock excludes the markers of sessions, the logs of the program kopia, and the history of the maintenance.
func needsLock(id blob.ID) bool {
	return !strings.HasPrefix(string(id), "s") && !strings.HasPrefix(string(id), "_") && id != "kopia.maintenance"
}

// addTo returns the options with which a blob is written. l may be nil.
func (l *objectLock) addTo(id blob.ID, options blob.PutOptions) blob.PutOptions {
	if l.isOn() && needsLock(id) {
		options.RetentionMode = blob.Compliance
		options.RetentionPeriod = periodUntil(l.end())
	}
	return options
}

// beginLock reads the target's clock and tests the permission to lock, once.
func (t *target) beginLock(ctx context.Context) error {
	l := t.lock
	if !l.isOn() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.measured.IsZero() {
		return nil
	}
	err := t.do(ctx, func(ctx context.Context) error {
		return t.Storage.PutBlob(ctx, lockBlob, &buffer{[]byte("Object Lock is in use.\n")}, blob.PutOptions{})
	})
	if err != nil {
		return err
	}
	written, err := t.GetMetadata(ctx, lockBlob)
	measured := time.Now()
	if err == nil {
		err = t.extendLock(ctx, lockBlob, written.Timestamp.Add(l.period))
	}
	if err != nil {
		return err
	}
	l.measured = measured
	l.remote = written.Timestamp
	return nil
}

// extendLock locks a blob until at least a time.
func (t *target) extendLock(ctx context.Context, id blob.ID, end time.Time) error {
	err := t.do(ctx, func(ctx context.Context) error {
		options := blob.ExtendOptions{RetentionMode: blob.Compliance, RetentionPeriod: periodUntil(end)}
		err := t.Storage.ExtendBlobRetention(ctx, id, options)
		if err != nil && !isUnreachable(err) && t.lock.lastsUntil(ctx, id, end) { // a lock cannot be shortened
			return nil
		}
		return err
	})
	if err == nil || errors.Is(err, errNoResponse) || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("cannot lock %s: %w; the bucket needs Object Lock, and the key the permission "+
		"s3:PutObjectRetention; otherwise unset backup.data.lockDays", id, err)
}

// lastsUntil reports whether a blob is known to be locked until about a time. Kopia cannot read a lock.
func (l *objectLock) lastsUntil(ctx context.Context, id blob.ID, end time.Time) bool {
	transport := http.DefaultTransport.(*http.Transport).Clone() // as kopia does
	defer transport.CloseIdleConnections()
	if l.bucket.Authority != "" {
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(l.bucket.Authority))
	}
	endpoint, _ := url.Parse(l.bucket.Endpoint) // it has been connected to
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(l.bucket.AccessKey, l.bucket.Password, ""), Transport: transport,
		Secure: endpoint.Scheme != "http", Region: cmp.Or(l.bucket.Region, "us-east-1"),
	})
	if err != nil {
		return false
	}
	mode, until, err := client.GetObjectRetention(ctx, l.bucket.Bucket, prefixOf(l.bucket)+string(id), "")
	return err == nil && mode != nil && *mode == minio.Compliance && until != nil && until.After(end.Add(-maxSkew))
}

// ExtendLocks locks all blobs anew, including those from before [Config.Lock] was set. It returns the end of the locks
// by the target's clock. It sends one request for each blob.
func (r *Repository) ExtendLocks(ctx context.Context) (end time.Time, err error) {
	defer wrap(&err, "extend the locks")
	ctx, finish := abortable(ctx)
	defer finish(&err)
	t := r.target
	if !t.lock.isOn() {
		return end, errors.New("the repository has none")
	}
	if err := cmp.Or(r.checkWritable(ctx), t.beginLock(ctx)); err != nil {
		return end, err
	}
	blobs, err := t.list(ctx, "")
	if err != nil {
		return end, err
	}
	end = t.lock.end()
	extending, ctx := errgroup.WithContext(ctx)
	extending.SetLimit(parallelRequests)
	for _, m := range blobs {
		if needsLock(m.BlobID) && ctx.Err() == nil {
			extending.Go(func() error { return t.extendLock(ctx, m.BlobID, end) })
		}
	}
	return end, extending.Wait()
}

// dropLockBlob deletes [lockBlob] from a repository that is no longer locked.
func (t *target) dropLockBlob(ctx context.Context) error {
	if t.lock == nil || t.lock.isOn() {
		return nil
	}
	if _, err := t.GetMetadata(ctx, lockBlob); errors.Is(err, blob.ErrBlobNotFound) {
		return nil
	}
	return t.DeleteBlob(ctx, lockBlob)
}
