//go:build linux

package backup

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"roost/images/sleep"
)

// tryLock tries everything that locked backups and their restore need. It returns why that fails, or "".
func (p *bucketProbe) tryLock(ctx context.Context) string {
	var bucket struct{ ObjectLockEnabled string }
	body, err := p.send(ctx, http.MethodGet, "?object-lock=")
	if !isDenied(err) && (err != nil || xml.Unmarshal(body, &bucket) != nil || bucket.ObjectLockEnabled != "Enabled") {
		return "the bucket does not have Object Lock, which needs versioning"
	}
	object := "/" + p.Prefix + probeName
	var before, after http.Header
	if err = p.put(ctx); err == nil {
		defer p.remove(ctx) // the lock keeps its version for a minute
		before, _, err = p.exchange(ctx, http.MethodGet, object, nil)
	}
	if err != nil {
		return "the test of the lock has failed: " + err.Error()
	}
	if before.Get("X-Amz-Object-Lock-Mode") == "GOVERNANCE" {
		return "the bucket has a default retention in governance mode, which the site cannot change"
	}
	sleep.For(ctx, time.Second) // the precision of Last-Modified
	version := url.Values{"versionId": {before.Get("X-Amz-Version-Id")}}
	versions := url.Values{"versions": {""}, "max-keys": {"1"}, "prefix": {p.Prefix}}
	for _, step := range []struct {
		permission, method, rest string
		body                     []byte
	}{
		{"s3:PutObjectRetention", http.MethodPut, object + "?retention=", shortestLock(before)},
		{"s3:GetObjectRetention", http.MethodGet, object + "?retention=", nil},
		{"s3:GetBucketVersioning", http.MethodGet, "?versioning=", nil},
		{"s3:ListBucketVersions", http.MethodGet, "?" + versions.Encode(), nil},
		{"s3:GetObjectVersion", http.MethodGet, object + "?" + version.Encode(), nil},
	} {
		after, _, err = p.exchange(ctx, step.method, step.rest, step.body)
		if isDenied(err) {
			return "the access key is missing the permission " + step.permission
		} else if err != nil {
			return fmt.Sprintf("the bucket does not accept %s: %v", step.permission, err)
		}
	}
	if after.Get("Last-Modified") != before.Get("Last-Modified") { // earlier states are found by these times
		return "the service changes the time of an object when it is locked, as old releases of Ceph do"
	}
	return ""
}

// shortestLock returns the request that locks an object with some headers for a minute by the clock of the service,
// or for a second longer than the bucket's default has.
func shortestLock(object http.Header) []byte {
	written, _ := http.ParseTime(object.Get("Last-Modified")) // the service refuses a time in the past
	end := written.Add(time.Minute)
	if locked, err := time.Parse(time.RFC3339, object.Get("X-Amz-Object-Lock-Retain-Until-Date")); err == nil {
		end = locked.Add(time.Second)
	}
	return fmt.Appendf(nil, `<Retention xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Mode>COMPLIANCE</Mode>`+
		`<RetainUntilDate>%s</RetainUntilDate></Retention>`, end.UTC().Format(time.RFC3339))
}
