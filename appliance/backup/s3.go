//go:build linux

package backup

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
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

	"roost/appliance/spec"
)

// object is the content of a PutObject request, with its digests.
type object struct {
	name        string
	content     *io.SectionReader
	sha256, md5 []byte
}

// upload puts a file into a bucket. It needs no permission but s3:PutObject, so it cannot read the object back: the
// service checks the digests in the request, and its response must acknowledge the object.
func (m *Manager) upload(ctx context.Context, to *spec.S3Bucket, name string, content *io.SectionReader) error {
	sha, sum := sha256.New(), md5.New()
	if _, err := io.Copy(io.MultiWriter(sha, sum), rewound(content)); err != nil {
		return err
	}
	o := &object{name: name, content: content, sha256: sha.Sum(nil), md5: sum.Sum(nil)}
	client, err := m.s3Client(to)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	serverTime, err := o.put(ctx, client, to, m.config.Now())
	if !serverTime.IsZero() { // this controller's clock is wrong; the AWS SDKs retry in the same way
		_, err = o.put(ctx, client, to, serverTime)
	}
	return err
}

func (m *Manager) s3Client(to *spec.S3Bucket) (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	roots, err := m.config.Egress.Roots(to.Authority)
	if err != nil {
		return nil, err
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	transport.Proxy = m.config.Egress.ProxyOr(transport.Proxy) // a recipe may have set the unit's environment
	// Redirects are not followed, because the signature covers the address.
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// put sends one signed request. If the service rejects its timestamp, put also returns the service's time.
func (o *object) put(ctx context.Context, client *http.Client, to *spec.S3Bucket, now time.Time) (time.Time, error) {
	address := strings.TrimSuffix(to.Endpoint, "/") + "/" + to.Bucket + "/" + to.Prefix + o.name
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, address, rewound(o.content))
	if err != nil {
		return time.Time{}, err
	}
	request.ContentLength = o.content.Size()
	sum := hex.EncodeToString(o.sha256)
	request.Header.Set("X-Amz-Content-Sha256", sum)
	request.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(o.md5)) // buckets with Object Lock require it
	credentials := aws.Credentials{AccessKeyID: to.AccessKey, SecretAccessKey: to.Password}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // specific to S3
	if err := signer.SignHTTP(ctx, credentials, request, sum, "s3", cmp.Or(to.Region, "us-east-1"), now); err != nil {
		return time.Time{}, err
	}
	request.Header.Set("Expect", "100-continue") // otherwise a rejection can close the connection before it is read
	response, err := client.Do(request)
	if err != nil {
		return time.Time{}, err
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(response.Body, 16<<10)) // a partial body is good enough
	if response.StatusCode == http.StatusOK {
		return time.Time{}, o.acknowledged(response.Header, body)
	}
	var refusal struct{ Code, Message string }
	if xml.Unmarshal(body, &refusal) != nil || refusal.Code == "" {
		return time.Time{}, errors.New("the service returned " + response.Status)
	}
	var serverTime time.Time
	if refusal.Code == "RequestTimeTooSkewed" {
		serverTime, _ = http.ParseTime(response.Header.Get("Date")) // zero if there is none
	}
	return serverTime, fmt.Errorf("the service returned %s: %s", refusal.Code, refusal.Message)
}

// acknowledged checks that a response with status 200 comes from PutObject: it has an ETag and no body. An ETag in the
// form of an MD5 digest must match the object, unless the service encrypts it.
func (o *object) acknowledged(header http.Header, body []byte) error {
	tag := strings.Trim(header.Get("ETag"), `"`)
	if tag == "" || strings.TrimSpace(string(body)) != "" {
		return errors.New("the response is not that of an S3 service; check that the endpoint is not a web page")
	}
	_, notDigest := hex.DecodeString(tag)
	if notDigest == nil && len(tag) == 2*md5.Size && header.Get("X-Amz-Server-Side-Encryption") == "" &&
		!strings.EqualFold(tag, hex.EncodeToString(o.md5)) {
		return errors.New("the service stored different content than was sent: its ETag is not the MD5 digest")
	}
	return nil
}
