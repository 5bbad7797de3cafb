//go:build linux

package backup

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
)

// responseLimit is the number of bytes that are read of a response. It allows for 1,000 lifecycle rules.
const responseLimit = 1 << 20

// object is the content of a request, with its digests.
type object struct {
	name        string
	content     *io.SectionReader
	sha256, md5 []byte
}

func newObject(name string, content *io.SectionReader) (*object, error) {
	sha := sha256.New()
	sum := md5.New()
	if _, err := io.Copy(io.MultiWriter(sha, sum), rewound(content)); err != nil {
		return nil, err
	}
	return &object{name: name, content: content, sha256: sha.Sum(nil), md5: sum.Sum(nil)}, nil
}

// s3Error is a response of an S3 service that reports a failure.
type s3Error struct {
	Code, Message string // empty if the response has none

	status int
	date   time.Time // time of the service; zero if the response has none
}

func (e *s3Error) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("the service returned %d %s", e.status, http.StatusText(e.status))
	}
	if e.Message == "" { // as from Ceph
		return "the service returned " + e.Code
	}
	return fmt.Sprintf("the service returned %s: %s", e.Code, e.Message)
}

// upload puts a file into a bucket. It needs no permission but s3:PutObject, so it cannot read the object back: the
// service checks the digests in the request, and its response must acknowledge the object.
func (m *Manager) upload(ctx context.Context, to *spec.S3Bucket, name string, content *io.SectionReader) error {
	o, err := newObject(name, content)
	if err != nil {
		return err
	}
	client, err := m.s3Client(to)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	err = o.put(ctx, client, to, m.config.Now())
	if e, ok := errors.AsType[*s3Error](err); ok && e.Code == "RequestTimeTooSkewed" && !e.date.IsZero() {
		err = o.put(ctx, client, to, e.date) // this controller's clock is wrong; the AWS SDKs retry in the same way
	}
	return err
}

func (m *Manager) s3Client(to *spec.S3Bucket) (*http.Client, error) {
	transport, err := m.config.Egress.Transport(egress.Options{
		Guard: egress.Guard{Allow: m.config.Allow}, Authority: to.Authority, HTTP2: true, KeepAlive: true,
		FallbackProxy: http.ProxyFromEnvironment, // a recipe may have set the unit's environment
	})
	if err != nil {
		return nil, err
	}
	// Redirects are not followed, because the signature covers the address.
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// put sends one PutObject request.
func (o *object) put(ctx context.Context, client *http.Client, to *spec.S3Bucket, now time.Time) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, bucketURL(to)+"/"+to.Prefix+o.name,
		rewound(o.content))
	if err != nil {
		return err
	}
	request.ContentLength = o.content.Size()
	request.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(o.md5)) // buckets with Object Lock require it
	if err := signS3(request, o.sha256, to, now); err != nil {
		return err
	}
	request.Header.Set("Expect", "100-continue") // otherwise a rejection can close the connection before it is read
	header, body, err := sendS3(client, request)
	if err != nil {
		return err
	}
	return o.acknowledged(header, body)
}

func bucketURL(b *spec.S3Bucket) string { return strings.TrimSuffix(b.Endpoint, "/") + "/" + b.Bucket }

// signS3 signs a request whose body has a SHA-256 digest.
func signS3(request *http.Request, digest []byte, to *spec.S3Bucket, now time.Time) error {
	sum := hex.EncodeToString(digest)
	request.Header.Set("X-Amz-Content-Sha256", sum)
	credentials := aws.Credentials{AccessKeyID: to.AccessKey, SecretAccessKey: to.Password}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // specific to S3
	return signer.SignHTTP(request.Context(), credentials, request, sum, "s3", cmp.Or(to.Region, "us-east-1"), now)
}

// sendS3 returns the response to a request. If that reports a failure, the error is an [s3Error].
func sendS3(client *http.Client, request *http.Request) (http.Header, []byte, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseLimit))
	if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNoContent {
		return response.Header, body, err
	}
	failure := &s3Error{status: response.StatusCode}
	_ = xml.Unmarshal(body, failure) // the status is enough
	failure.date, _ = http.ParseTime(response.Header.Get("Date"))
	return nil, nil, failure
}

var errNotS3 = errors.New("the response is not that of an S3 service; check that the endpoint is not a web page")

// acknowledged checks that a response with status 200 comes from PutObject: it has an ETag and no body. An ETag in the
// form of an MD5 digest must match the object, unless the service encrypts it.
func (o *object) acknowledged(header http.Header, body []byte) error {
	tag := strings.Trim(header.Get("ETag"), `"`)
	if tag == "" || strings.TrimSpace(string(body)) != "" {
		return errNotS3
	}
	_, notDigest := hex.DecodeString(tag)
	if notDigest == nil && len(tag) == 2*md5.Size && header.Get("X-Amz-Server-Side-Encryption") == "" &&
		!strings.EqualFold(tag, hex.EncodeToString(o.md5)) {
		return errors.New("the service stored different content than was sent: its ETag is not the MD5 digest")
	}
	return nil
}
