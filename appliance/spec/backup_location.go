package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
)

// The directories below a location that hold the site's own backups, and those of data.
const siteDir, dataDir = "site", "data" // frozen: a repeated setup must find them

// ParseBackupLocation parses s3://BUCKET[/PREFIX], smb://SERVER[:PORT]/SHARE[/PATH] or an absolute path. The result has
// no credentials, and no endpoint of S3.
func ParseBackupLocation(text string) (*BackupTarget, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	first, rest, _ := strings.Cut(strings.TrimSuffix(rest, "/"), "/")
	switch {
	case path.IsAbs(text) && !strings.HasPrefix(text, "//"):
		return &BackupTarget{Directory: path.Clean(text)}, nil
	case strings.Contains(first, "@") || strings.Contains(first, ":") && strings.Contains(rest, "@"):
		// Do not print the value: it may contain a password.
		return nil, errors.New("cannot use the location: want it without a user name or password")
	case scheme == "s3" && first != "":
		return &BackupTarget{S3: &S3Bucket{Bucket: first, Prefix: rest}}, nil
	case scheme == "smb" && first != "" && rest != "":
		share, dir, _ := strings.Cut(rest, "/")
		return &BackupTarget{SMB: &SMBShare{Server: first, Share: share, Path: dir}}, nil
	}
	return nil, errors.New("cannot use the location: want s3://BUCKET/PREFIX, smb://SERVER/SHARE/PATH, or an " +
		"absolute path on the controllers")
}

// SectionAt returns the section backup with both targets below a location. It keeps the schedule, retention, limit and
// exclusions of t, which may be nil, and its password if the location has the same account and no password.
func (t *BackupTarget) SectionAt(location *BackupTarget) (*BackupTarget, error) {
	if location.Data != nil {
		return nil, errors.New("cannot use the location: want it without data")
	}
	if err := location.validate(); err != nil {
		return nil, err
	}
	location, err := location.keepPassword(t)
	if err != nil {
		return nil, err
	}
	return t.sectionAt(location), nil
}

func (t *BackupTarget) sectionAt(location *BackupTarget) *BackupTarget {
	out := location.below(siteDir)
	below := location.below(dataDir)
	data := *cmp.Or(cmp.Or(t, &BackupTarget{}).Data, &DataBackup{})
	data.Directory = below.Directory
	data.S3 = below.S3
	data.SMB = below.SMB
	if data.S3 == nil {
		data.LockDays = 0
	}
	out.Data = &data
	return out
}

// below returns a directory in a location.
func (t *BackupTarget) below(dir string) *BackupTarget {
	switch {
	case t.S3 != nil:
		bucket := *t.S3
		bucket.Prefix = strings.TrimPrefix(strings.TrimSuffix(bucket.Prefix, "/")+"/"+dir+"/", "/")
		return &BackupTarget{S3: &bucket}
	case t.SMB != nil:
		share := *t.SMB
		share.Path = path.Join(share.Path, dir)
		return &BackupTarget{SMB: &share}
	}
	return &BackupTarget{Directory: path.Join(t.Directory, dir)}
}

// Location returns the location from which [BackupTarget.SectionAt] gives the targets of t, or nil if there is none.
func (t *BackupTarget) Location() *BackupTarget {
	if t == nil || t.OnlyReads() {
		return nil
	}
	parent := func(dir string) string {
		above, _ := path.Split(strings.TrimSuffix(dir, "/"))
		return strings.TrimSuffix(above, "/")
	}
	location := &BackupTarget{Directory: parent(t.Directory)}
	if t.S3 != nil {
		location = &BackupTarget{S3: new(*t.S3)}
		location.S3.Prefix = parent(t.S3.Prefix)
	} else if t.SMB != nil {
		location = &BackupTarget{SMB: new(*t.SMB)}
		location.SMB.Path = parent(t.SMB.Path)
	}
	if len(t.Abandoned(t.sectionAt(location))) > 0 {
		return nil
	}
	return location
}

// Abandoned returns the places of the targets of t that the section next does not use for the same purpose. t may be
// nil.
func (t *BackupTarget) Abandoned(next *BackupTarget) (places []string) {
	if t == nil {
		return nil
	}
	if !t.OnlyReads() && t.Place() != next.Place() {
		places = append(places, t.Place())
	}
	if t.Data != nil && (next.Data == nil || t.Data.Target().Place() != next.Data.Target().Place()) {
		places = append(places, t.Data.Target().Place())
	}
	return places
}

// Place is [BackupTarget.String] with the host of an S3 service, so it identifies the target.
func (t *BackupTarget) Place() string {
	if t.S3 != nil {
		if endpoint, err := url.Parse(t.S3.Endpoint); err == nil {
			return fmt.Sprintf("%s at %s", t, endpoint.Host)
		}
	}
	return t.String()
}
