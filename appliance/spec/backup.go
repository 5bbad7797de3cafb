package spec

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// BackupTarget is where the controller sends backups of the site, so that they survive its loss. Exactly one of its
// fields is set.
type BackupTarget struct {
	// absolute path below /var/lib/roost/control at which the image mounts a file system of another machine or disk
	Directory string    `json:"directory,omitempty"`
	S3        *S3Bucket `json:"s3,omitempty"`
	SMB       *SMBShare `json:"smb,omitempty"`
}

// SMBShare is a directory on a Windows or Samba server, as nearly every NAS is.
type SMBShare struct {
	Server   string `json:"server"` // HOST[:PORT]
	Share    string `json:"share"`
	Path     string `json:"path,omitempty"` // of a directory in the share, with slashes; it is created
	Username string `json:"username"`
	Domain   string `json:"domain,omitempty"` // of the account; empty: the server's
	// the site does not show it, and keeps the one that it has when it is left out
	Password string `json:"password,omitempty"`
}

// Address returns the server with its port.
func (s *SMBShare) Address() string {
	if _, _, err := net.SplitHostPort(s.Server); err == nil {
		return s.Server
	}
	return net.JoinHostPort(strings.Trim(s.Server, "[]"), "445")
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
	if t.SMB != nil {
		return "smb://" + path.Join(t.SMB.Server, t.SMB.Share, t.SMB.Path)
	}
	return t.Directory
}

const (
	// writable is the only directory that the unit of the control plane may write to.
	writable = "/var/lib/roost/control/"

	// smbStandIn is the directory that is stored beside a share, for releases that know no shares. They would read a
	// target without it as invalid, and refuse every change of the site. With it they report that backups fail.
	smbStandIn = "/smb-needs-a-later-release"
)

var (
	bucketName   = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	bucketPrefix = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._/-]*$`)
	serverName   = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9.])?$`)
)

func (t *BackupTarget) validate() error {
	switch {
	case t == nil:
		return nil
	case t.SMB != nil && t.S3 == nil && (t.Directory == "" || t.Directory == smbStandIn):
		return t.SMB.validate()
	case t.SMB != nil || (t.Directory == "") == (t.S3 == nil):
		return errors.New("cannot send backups: want either a directory or s3 or smb")
	case t.S3 != nil:
		return t.S3.validate()
	case !filepath.IsAbs(t.Directory) || filepath.Clean(t.Directory) != t.Directory:
		return fmt.Errorf("cannot send backups to %q: want an absolute path", t.Directory)
	}
	return nil
}

// problems lists the values of a valid target that cannot work. Earlier releases accepted them, so stored ones load.
func (t *BackupTarget) problems() []string {
	switch {
	case t == nil || t.SMB != nil:
	case t.S3 != nil:
		if name := t.S3.Prefix + "name"; path.Clean(name) != name {
			return []string{
				fmt.Sprintf("cannot send backups with prefix %q: remove its empty, . and .. parts", t.S3.Prefix),
			}
		}
	case t.Directory == smbStandIn:
		return []string{"cannot send backups: an earlier release has dropped the smb settings; enter them again"}
	case !strings.HasPrefix(t.Directory, writable):
		return []string{fmt.Sprintf(
			"cannot send backups to %s: controllers may only write below %s; for a NAS, use smb", t.Directory, writable)}
	}
	return nil
}

func (s *SMBShare) validate() error {
	const reserved = `\:*?"<>|` // MS-FSCC, section 2.1.5.2
	host, port, err := net.SplitHostPort(s.Address())
	number, notPort := strconv.ParseUint(port, 10, 16)
	switch {
	case err != nil || notPort != nil || number == 0 || net.ParseIP(host) == nil && !serverName.MatchString(host):
		// it may hold a password
		return errors.New("cannot send backups: the server of smb is not HOST[:PORT]; share and path are separate fields")
	case s.Share == "" || strings.ContainsAny(s.Share, reserved+"/") || !isPlain(s.Share):
		return fmt.Errorf("cannot send backups: %q is not the name of a share; a directory in it belongs in path", s.Share)
	case s.Path != "" && (!fs.ValidPath(s.Path) || s.Path == "." || strings.ContainsAny(s.Path, reserved)) ||
		!isPlain(s.Path):
		return fmt.Errorf("cannot send backups: want a path in the share such as sites/harbour, not %q", s.Path)
	case s.Username == "" || !isPlain(s.Username+s.Domain+s.Password):
		return errors.New("cannot send backups: want username and password of an account on the server")
	case strings.Contains(s.Username, `\`):
		return errors.New("cannot send backups: want username without its domain, which belongs in domain")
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
	if t == nil {
		return nil
	}
	out := *t
	if t.S3 != nil {
		bucket := *t.S3
		bucket.Password, out.S3 = "", &bucket
	}
	if t.SMB != nil {
		share := *t.SMB
		share.Password, out.SMB, out.Directory = "", &share, ""
	}
	return &out
}

// keepPassword returns the target as it is stored: with the password that it leaves out, if the previous one has it for
// the same account and server. Whoever changes the target cannot have the password used elsewhere.
func (t *BackupTarget) keepPassword(have *BackupTarget) (*BackupTarget, error) {
	if t == nil {
		return nil, nil
	}
	have = cmp.Or(have, &BackupTarget{})
	if *t == (BackupTarget{}) && have.SMB != nil { // as a client that knows no shares sends it back
		return have, nil
	}
	out := *t
	if t.S3 != nil && t.S3.Password == "" {
		if have.S3 == nil || have.S3.Endpoint != t.S3.Endpoint || have.S3.AccessKey != t.S3.AccessKey {
			return nil, fmt.Errorf("cannot send backups: want password, the secret of access key %s", t.S3.AccessKey)
		}
		bucket := *t.S3
		bucket.Password, out.S3 = have.S3.Password, &bucket
	}
	if t.SMB == nil {
		return &out, nil
	}
	out.Directory = cmp.Or(t.Directory, smbStandIn)
	if share, was := *t.SMB, have.SMB; share.Password == "" {
		if was == nil || was.Server != share.Server || was.Username != share.Username || was.Domain != share.Domain {
			return nil, fmt.Errorf("cannot send backups: want password, that of smb user %q", share.Username)
		}
		share.Password, out.SMB = was.Password, &share
	}
	return &out, nil
}
