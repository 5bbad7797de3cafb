package backup

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"roost/appliance/spec"
)

// bucket returns a target at a service on the loopback.
func bucket(t *testing.T, serve func(w http.ResponseWriter, r *http.Request, digest []byte)) *spec.BackupTarget {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		digest := md5.New()
		io.Copy(digest, r.Body)
		serve(w, r, digest.Sum(nil))
	}))
	t.Cleanup(service.Close)
	return &spec.BackupTarget{S3: &spec.S3Bucket{
		Endpoint: service.URL, Bucket: "backups", AccessKey: "key", Password: "hidden-word",
	}}
}

// strictS3 is Amazon S3 with Object Lock, at the time day.
func strictS3(w http.ResponseWriter, r *http.Request, digest []byte) {
	signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	w.Header().Set("Date", day.Format(http.TimeFormat))
	switch {
	case signed.Sub(day).Abs() > 15*time.Minute:
		http.Error(w, "<Error><Code>RequestTimeTooSkewed</Code></Error>", http.StatusForbidden)
	case r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(digest):
		http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
	default:
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, digest))
	}
}

// TestLockedBucket sends to a bucket that requires a checksum, with a right clock and with wrong ones.
func TestLockedBucket(t *testing.T) {
	k := keep(t)
	k.target = bucket(t, strictS3)
	for _, now := range []time.Time{day, day.AddDate(10, 0, 0), day.AddDate(-5, 0, 0)} {
		if status := k.round(t, now); status.Offsite == nil || !status.Offsite.Time.Equal(now) {
			t.Errorf("at %v: %+v", now, status)
		}
	}
}

// TestUploadIsAcknowledged counts only those responses with status 200 that come from a service which stored the
// object. Each case is another endpoint for the same bucket, and is tried at once.
func TestUploadIsAcknowledged(t *testing.T) {
	const page, other = "<!doctype html><title>Sign in</title>", `"0123456789abcdef0123456789abcdef"`
	k := keep(t)
	for i, c := range []struct{ tag, encryption, body, trouble string }{
		{trouble: "not that of an S3 service"},
		{body: page, trouble: "not that of an S3 service"},
		{tag: `W/"25-x"`, body: page, trouble: "not that of an S3 service"},
		{tag: other, trouble: "different content"},
		{tag: other, encryption: "aws:kms"},
		{tag: `"opaque-1"`},
		{trouble: "not that of an S3 service"},
	} {
		k.target = bucket(t, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
			w.Header().Set("ETag", c.tag)
			w.Header().Set("X-Amz-Server-Side-Encryption", c.encryption)
			io.WriteString(w, c.body)
		})
		status := k.round(t, day)
		if (status.TargetError == "") != (c.trouble == "") || !strings.Contains(status.TargetError, c.trouble) ||
			(status.Offsite == nil) != (i < 4) {
			t.Errorf("%+v: %+v", c, status)
		}
	}
}

// anyAddress lets a manager reach the servers of tests.
func anyAddress(netip.Addr) error { return nil }

func TestBucketOnLoopbackIsRefused(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the server got a request")
	}))
	defer service.Close()
	to := &spec.S3Bucket{Endpoint: service.URL, Bucket: "backups", AccessKey: "a", Password: "b"}
	err := New(Config{Dir: t.TempDir()}).upload(t.Context(), to, "x", io.NewSectionReader(strings.NewReader("x"), 0, 1))
	if err == nil || !strings.Contains(err.Error(), "another machine") {
		t.Errorf("got %v", err)
	}
}

func TestErrorWithoutMessage(t *testing.T) {
	if got := (&s3Error{Code: "NoSuchBucket"}).Error(); got != "the service returned NoSuchBucket" {
		t.Errorf("got %q", got)
	}
}
