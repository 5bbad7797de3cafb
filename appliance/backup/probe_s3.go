//go:build linux

package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
)

// bucketProbe sends the requests that test a prefix of a bucket.
type bucketProbe struct {
	*spec.S3Bucket
	client *http.Client
	now    func() time.Time
}

// send sends a request without a body. rest follows the bucket in its URL.
func (p *bucketProbe) send(ctx context.Context, method, rest string) ([]byte, error) {
	_, body, err := p.exchange(ctx, method, rest, nil)
	return body, err
}

// exchange is [bucketProbe.send] with a body, which may be nil, and with the header of the response.
func (p *bucketProbe) exchange(ctx context.Context, method, rest string, body []byte) (http.Header, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, bucketURL(p.S3Bucket)+rest, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	if body != nil {
		sum := md5.Sum(body)
		request.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	digest := sha256.Sum256(body)
	if err := signS3(request, digest[:], p.S3Bucket, p.now()); err != nil {
		return nil, nil, err
	}
	return sendS3(p.client, request)
}

func (p *bucketProbe) put(ctx context.Context) error {
	o, err := newObject(probeName, probeFile())
	if err != nil {
		return err
	}
	return o.put(ctx, p.client, p.S3Bucket, p.now())
}

func (p *bucketProbe) get(ctx context.Context) error {
	body, err := p.send(ctx, http.MethodGet, "/"+p.Prefix+probeName)
	if err == nil && string(body) != probeContent {
		return errors.New("the object that was read back differs from the one that was written")
	}
	return err
}

func (p *bucketProbe) remove(ctx context.Context) error {
	_, err := p.send(ctx, http.MethodDelete, "/"+p.Prefix+probeName)
	return err
}

// occupant returns the name of an object below the prefix, other than a probe and the marker of the folder.
func (p *bucketProbe) occupant(ctx context.Context) (string, error) {
	query := url.Values{"list-type": {"2"}, "max-keys": {"3"}, "prefix": {p.Prefix}}
	body, err := p.send(ctx, http.MethodGet, "?"+query.Encode())
	if err != nil {
		return "", err
	}
	var list struct {
		XMLName xml.Name `xml:"ListBucketResult"`
		Keys    []string `xml:"Contents>Key"`
	}
	if xml.Unmarshal(body, &list) != nil {
		return "", errNotS3
	}
	for _, key := range list.Keys {
		if name := strings.TrimPrefix(key, p.Prefix); name != "" && name != probeName {
			return name, nil
		}
	}
	return "", nil
}

// permissions tries each operation of a repository. It returns the permissions that are missing, and an occupant.
func (p *bucketProbe) permissions(ctx context.Context) (missing []string, occupant string, err error) {
	try := func(permission string, failure error) bool {
		if isDenied(failure) {
			missing = append(missing, permission)
		} else {
			err = cmp.Or(err, failure)
		}
		return failure == nil
	}
	occupant, listErr := p.occupant(ctx)
	try("s3:ListBucket", listErr)
	if err != nil {
		return nil, "", err
	}
	if try("s3:PutObject", p.put(ctx)) {
		try("s3:GetObject", p.get(ctx))
	}
	try("s3:DeleteObject", p.remove(ctx))
	return missing, occupant, err
}

// isDenied reports whether the service has accepted the credentials, but not the operation.
func isDenied(err error) bool {
	e, ok := errors.AsType[*s3Error](err)
	return ok && e.Code == "AccessDenied"
}

// explain adds the next step to an error of the service.
func (p *bucketProbe) explain(err error) error {
	e, ok := errors.AsType[*s3Error](err)
	if !ok {
		return err
	}
	const region = "check the region and the endpoint"
	advice := map[string]string{
		"InvalidAccessKeyId": "check the access key", "SignatureDoesNotMatch": "check the secret key",
		"NoSuchBucket": "create the bucket first", "RequestTimeTooSkewed": "correct the site's clock",
		"AuthorizationHeaderMalformed": region, "PermanentRedirect": region, "InvalidRegion": region,
	}
	return fmt.Errorf("%s; %s", strings.TrimSuffix(err.Error(), "."), cmp.Or(advice[e.Code], "check the endpoint"))
}

func (p *bucketProbe) refusal(missing ...string) error {
	// A service does not reveal to such a key whether the bucket exists.
	return fmt.Errorf("the access key %s is missing the permission %s; check the bucket's name, and allow that in the "+
		"policy of the key or the bucket", p.AccessKey, strings.Join(missing, ", "))
}

func (m *Manager) newBucketProbe(to *spec.S3Bucket) (*bucketProbe, error) {
	client, err := m.s3Client(to)
	return &bucketProbe{S3Bucket: to, client: client, now: m.config.Now}, err
}

// probeOwnBucket tests the target of the site's own backups, which need no permission but to write.
func (m *Manager) probeOwnBucket(ctx context.Context, to *spec.S3Bucket) error {
	p, err := m.newBucketProbe(to)
	if err != nil {
		return err
	}
	defer p.client.CloseIdleConnections()
	if err := p.put(ctx); isDenied(err) {
		return p.refusal("s3:PutObject")
	} else if err != nil {
		return p.explain(err)
	}
	_ = p.remove(ctx) // a key that may not delete there is the safer one
	return nil
}

// probeDataBucket tests the target of a repository. The site's own backups are below ownPrefix of the same bucket.
func (m *Manager) probeDataBucket(ctx context.Context, to *spec.S3Bucket, ownPrefix string) (*Findings, error) {
	p, err := m.newBucketProbe(to)
	if err != nil {
		return nil, err
	}
	defer p.client.CloseIdleConnections()
	missing, occupant, err := p.permissions(ctx)
	if err != nil {
		return nil, p.explain(err)
	}
	if len(missing) > 0 {
		return nil, p.refusal(missing...)
	}
	notes, err := p.checkLifecycle(ctx, ownPrefix)
	if err != nil {
		return nil, err
	}
	return &Findings{Occupant: occupant, Notes: notes, Unlockable: p.tryLock(ctx)}, nil
}

// checkLifecycle refuses a rule that would destroy the repository, and returns notes on the other rules.
func (p *bucketProbe) checkLifecycle(ctx context.Context, ownPrefix string) (notes []string, err error) {
	var rules []lifecycleRule
	body, err := p.send(ctx, http.MethodGet, "?lifecycle=")
	if e, ok := errors.AsType[*s3Error](err); ok && e.Code == "NoSuchLifecycleConfiguration" {
		err = nil
	} else if err == nil {
		rules, err = parseLifecycle(body)
	}
	if err != nil { // backups do not need this permission, and not every service has the request
		return []string{fmt.Sprintf("The site cannot read the bucket's lifecycle rules. Check that none expires or "+
			"archives the current objects below %s, and that one expires those below %s.", p.Prefix, ownPrefix)}, nil
	}
	for _, r := range rules {
		if r.covers(p.Prefix) && (r.expires() || r.archives()) {
			return nil, fmt.Errorf("the bucket's lifecycle rule %.64q expires or archives objects that backups need; "+
				"limit it to the prefix %s, or to noncurrent versions", r.ID, ownPrefix)
		}
	}
	if !slices.ContainsFunc(rules, func(r lifecycleRule) bool { return r.covers(ownPrefix) && r.expires() }) {
		notes = append(notes, fmt.Sprintf("The site never deletes its hourly backups in a bucket. Add a lifecycle "+
			"rule that expires the objects below %s, and no others.", ownPrefix))
	}
	return notes, nil
}
