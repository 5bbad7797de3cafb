// Package bucket reads and restores the buckets and users of the site's S3 gateway for backups.
//
// It uses the S3 API as a system user, as the gateway's own replication does. That user may read every bucket whatever
// its policy is, and write in the name of its owner. Each connection gives it a new key, which is stored nowhere else.
// Only radosgw-admin can list all buckets and users, because the gateway does not serve its admin API.
//
// Promises: a bucket denies all access to its objects while it is restored, and has a mark until that is complete. A
// repeated restore writes only what still differs. No existing user is changed, except that site gets its added keys.
//
// Rejected: minio-go, which cannot name the user to act for, and drops the settings that its types do not have; and a
// temporary bucket, because a replacement would then lose the earlier versions, and need twice the space.
package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"roost/appliance/api"
	"roost/appliance/component/ceph/rbd"
	"roost/images/subprocess"
)

const (
	systemUser = "roost-backup" // frozen: the mark of an incomplete restore names it
	timeout    = 5 * time.Minute
	maxBody    = 16 << 20 // bytes of a document
)

// Gateway is a connection to the gateway. A bucket of a tenant is named TENANT:BUCKET.
type Gateway struct {
	ceph     rbd.Access
	client   *http.Client
	endpoint string
	keys     aws.Credentials
	signer   *v4.Signer
}

// Connect connects to the first of some URLs that responds. root is the certificate of their authority, in PEM.
func Connect(ctx context.Context, ceph rbd.Access, endpoints []string, root string) (*Gateway, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(root))
	g := &Gateway{
		ceph: ceph, keys: aws.Credentials{AccessKeyID: rand.Text(), SecretAccessKey: rand.Text() + rand.Text()},
		signer: v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }),
		client: &http.Client{
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
			Transport: &http.Transport{
				DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext, DisableCompression: true,
				TLSClientConfig: &tls.Config{RootCAs: roots}, TLSHandshakeTimeout: time.Minute,
				ExpectContinueTimeout: time.Minute,
				ResponseHeaderTimeout: timeout, IdleConnTimeout: 30 * time.Second, // the gateway closes it after 65
			},
		},
	}
	// Without a gateway that has created the zone, radosgw-admin would create one.
	err := errors.New("the site has none")
	for _, g.endpoint = range endpoints {
		if _, _, err = g.fetch(ctx, request{method: http.MethodGet}); statusOf(err) == http.StatusForbidden {
			return g, g.putUser(ctx, systemUser, map[string]any{
				"user_id": systemUser, "display_name": "backups of the site", "system": true, "type": "rgw",
				"op_mask": "read, write, delete",
				"keys":    []key{{systemUser, g.keys.AccessKeyID, g.keys.SecretAccessKey}},
			})
		}
	}
	return nil, fmt.Errorf("cannot reach an S3 gateway: %w", cmp.Or(err, errors.New("it accepts any key")))
}

// admin runs radosgw-admin metadata, and decodes its output unless out is nil.
func (g *Gateway) admin(ctx context.Context, input []byte, out any, args ...string) error {
	return g.run(ctx, input, out, append([]string{"metadata"}, args...))
}

func (g *Gateway) run(ctx context.Context, input []byte, out any, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	command := exec.CommandContext(ctx, "radosgw-admin", slices.Concat(args, []string{
		"--conf=/dev/null", "--keyring=/dev/null", "--name=" + g.ceph.User, "--mon-host=" + g.ceph.Monitors,
	})...)
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+g.ceph.Key) // arguments are public
	command.Stdin = bytes.NewReader(input)
	text, err := subprocess.Output(command)
	if err == nil && out != nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return fmt.Errorf("cannot run radosgw-admin %s: %s", strings.Join(args, " "), api.Sanitize(err.Error(), 200))
	}
	return nil
}

// Buckets returns the names of the buckets of all users.
func (g *Gateway) Buckets(ctx context.Context) (names []string, err error) {
	err = g.admin(ctx, nil, &names, "list", "bucket")
	for i := range names {
		names[i] = strings.Replace(names[i], "/", ":", 1)
	}
	slices.Sort(names)
	return names, err
}

// request is a request of S3.
type request struct {
	method, bucket, key string
	query               url.Values
	user                string // user for whom the system user acts; may be empty
	header              http.Header
	document            []byte
	content             io.Reader // body in place of a document
	size                int64     // size of the content
}

// refusal is a response with an error.
type refusal struct {
	status int
	Code   string
}

func (r *refusal) Error() string {
	return "the gateway returned " + cmp.Or(r.Code, http.StatusText(r.status))
}

// statusOf returns the HTTP status of an error, or 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status
	}
	return 0
}

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func (g *Gateway) newRequest(ctx context.Context, r request) (*http.Request, error) {
	address := g.endpoint + "/"
	query := url.Values{}
	if r.bucket != "" && !strings.Contains(r.bucket, ":") {
		r.bucket = ":" + r.bucket // otherwise it would be of the user's tenant
	}
	address += escape(r.bucket)
	if r.key != "" {
		address += "/" + strings.ReplaceAll(escape(r.key), "%2F", "/")
	}
	for name := range r.query {
		query[name] = r.query[name]
	}
	if r.user != "" {
		query.Set("rgwx-uid", r.user)
	}
	if r.size == 0 {
		r.content = bytes.NewReader(r.document)
		r.size = int64(len(r.document))
	}
	out, err := http.NewRequestWithContext(ctx, r.method, address+"?"+query.Encode(), r.content)
	if err != nil {
		return nil, err
	}
	out.ContentLength = r.size
	if r.header != nil {
		out.Header = r.header.Clone()
	}
	if sum := md5.Sum(r.document); r.document != nil {
		out.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	out.Close = query.Has(accessBlock)  // Ceph 18 sends a document after the end of a 404
	const unsigned = "UNSIGNED-PAYLOAD" // TLS protects it
	out.Header.Set("X-Amz-Content-Sha256", unsigned)
	err = g.signer.SignHTTP(ctx, g.keys, out, unsigned, "s3", "default", time.Now())
	if r.size > 1<<20 {
		out.Header.Set("Expect", "100-continue") // otherwise a refusal can close the connection before it is read
	}
	return out, err
}

// fetch sends a request, and returns the response. The gateway would not wait for a slow reader of its body.
func (g *Gateway) fetch(ctx context.Context, r request) (http.Header, []byte, error) {
	in, err := g.newRequest(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	response, err := g.client.Do(in)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	defer time.AfterFunc(timeout, func() { response.Body.Close() }).Stop()
	var body bytes.Buffer
	if r.method != http.MethodHead {
		body.Grow(int(min(max(response.ContentLength, 0), maxBody)) + bytes.MinRead)
	}
	if _, err = body.ReadFrom(io.LimitReader(response.Body, maxBody)); err == nil && response.StatusCode >= 300 {
		failure := &refusal{status: response.StatusCode}
		_ = xml.Unmarshal(body.Bytes(), failure) // the status is enough
		err = failure
	}
	return response.Header, body.Bytes(), err
}

// do sends a request, and decodes the response unless out is nil.
func (g *Gateway) do(ctx context.Context, r request, out any) error {
	_, body, err := g.fetch(ctx, r)
	if err != nil || out == nil {
		return err
	}
	return xml.Unmarshal(body, out)
}

// subresource returns a request for a setting of a bucket or an object.
func subresource(method, bucket, key, name string) request {
	return request{method: method, bucket: bucket, key: key, query: url.Values{name: {""}}}
}
