package spec

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

// BackupTarget is where the controller sends backups of the site, so that they survive its loss. Exactly one of its
// fields is set.
type BackupTarget struct {
	// absolute path on the controller at which a file system of another machine or disk is mounted. The control plane
	// may only write below /var/lib/roost/control.
	Directory string    `json:"directory,omitempty"`
	S3        *S3Bucket `json:"s3,omitempty"`
}

// S3Bucket is a bucket of Amazon S3 or a compatible service. Its own rules say how long objects stay.
type S3Bucket struct {
	Endpoint  string `json:"endpoint"` // https://HOST[:PORT]
	Bucket    string `json:"bucket"`
	Prefix    string `json:"prefix,omitempty"`    // of the names of objects
	Region    string `json:"region,omitempty"`    // us-east-1 when empty
	Authority string `json:"authority,omitempty"` // trusted to certify the endpoint, besides public authorities; PEM
	AccessKey string `json:"accessKey"`
	// secret access key; the site does not show it, and keeps the one that it has when it is left out
	Password string `json:"password,omitempty"`
}

// String names the target without its secrets.
func (t *BackupTarget) String() string {
	if t.S3 != nil {
		return "s3://" + strings.TrimSuffix(t.S3.Bucket+"/"+t.S3.Prefix, "/")
	}
	return t.Directory
}

var (
	bucketName   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	bucketPrefix = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._/-]*$`)
)

func (t *BackupTarget) validate() error {
	switch {
	case t == nil:
		return nil
	case (t.Directory == "") == (t.S3 == nil):
		return errors.New("cannot send backups: want either a directory or s3")
	case t.S3 != nil:
		return t.S3.validate()
	case !filepath.IsAbs(t.Directory) || filepath.Clean(t.Directory) != t.Directory:
		return fmt.Errorf("cannot send backups to %q: want an absolute path", t.Directory)
	}
	return nil
}

func (b *S3Bucket) validate() error {
	u, err := url.Parse(b.Endpoint)
	usable := err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && u.User == nil
	switch {
	case !usable || strings.Trim(u.Path, "/") != "":
		// it may hold a password
		return errors.New("cannot send backups: the endpoint of s3 is not https://HOST[:PORT]")
	case !bucketName.MatchString(b.Bucket):
		return fmt.Errorf("cannot send backups: %q is not the name of a bucket", b.Bucket)
	case b.Prefix != "" && !bucketPrefix.MatchString(b.Prefix):
		return fmt.Errorf("cannot send backups: want a prefix of letters, digits, and . _ / - inside, not %q", b.Prefix)
	case b.AccessKey == "" || !isPlain(b.AccessKey+b.Password+b.Region):
		return errors.New("cannot send backups: want accessKey, and its secret as password")
	case b.Authority != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(b.Authority)):
		return errors.New("cannot send backups: the authority of s3 holds no PEM certificate")
	}
	return nil
}

func (t *BackupTarget) public() *BackupTarget {
	if t == nil || t.S3 == nil {
		return t
	}
	out, bucket := *t, *t.S3
	bucket.Password, out.S3 = "", &bucket
	return &out
}

// keepPassword returns the target with the password that it leaves out, if the previous one has it for the same key and
// endpoint: whoever changes the target cannot have the password used elsewhere.
func (t *BackupTarget) keepPassword(have *BackupTarget) (*BackupTarget, error) {
	if t == nil || t.S3 == nil || t.S3.Password != "" {
		return t, nil
	}
	if have == nil || have.S3 == nil || have.S3.Endpoint != t.S3.Endpoint || have.S3.AccessKey != t.S3.AccessKey {
		return nil, fmt.Errorf("cannot send backups: want password, the secret of access key %s", t.S3.AccessKey)
	}
	out, bucket := *t, *t.S3
	bucket.Password, out.S3 = have.S3.Password, &bucket
	return &out, nil
}
