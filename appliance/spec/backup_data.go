package spec

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Kinds of items that have backups of data.
const (
	DataVM      = "vm"
	DataVolume  = "volume"
	DataImage   = "image"
	DataClaim   = "claim"
	DataService = "service"
	DataRBD     = "rbd"
	DataFiles   = "files"
	DataBucket  = "bucket"
	DataSite    = "site" // this item cannot be excluded
)

// DataBackup configures the backups of data. They have a target of their own; exactly one of directory, s3 and
// smb is set.
type DataBackup struct {
	// Directory is an absolute path below /var/lib/roost/control at which the image mounts another disk or a remote
	// file system.
	Directory string `json:"directory,omitempty" example:"/var/lib/roost/control/offsite/data"`
	// S3 is a bucket or prefix in which no lifecycle rule expires or archives current objects. Its key must be allowed
	// to list, read, write and delete.
	S3 *S3Bucket `json:"s3,omitempty"`
	// SMB is a share on a Windows or Samba server, such as a NAS.
	SMB *SMBShare `json:"smb,omitempty"`
	// At is the time at which the daily backup of all items starts, as HH:MM in the site's time zone.
	At string `json:"at,omitempty" default:"02:00" example:"23:30"`
	// Every gives items their own interval, from 5m to 24h. Its keys are like the entries of exclude, and the longest
	// one that matches applies. The default is 1h for disks whose changes Ceph tracks. Other items are saved daily.
	Every map[string]string `json:"every,omitempty" example:"{claim/shop: 5m, vm/test-*: 24h}"`
	// Keep selects the backups to keep of each item. The default is 7 daily, 4 weekly and 6 monthly ones. Only periods
	// with a backup count, so the backups of a deleted item remain. So do those of the daily and manual runs of the 36
	// hours before an item's newest one.
	Keep *BackupRetention `json:"keep,omitempty"`
	// LockDays protects the backups in a bucket with S3 Object Lock, in compliance mode: each can be restored for this
	// number of days after anybody has deleted it. From 7 to 365. The locks last up to a quarter longer, and nobody can
	// end them earlier. The default is no lock.
	LockDays int `json:"lockDays,omitempty" example:"30"`
	// Limit is the bandwidth that backups and their verification may use, such as 100Mbit. The default is no limit.
	Limit Rate `json:"limit,omitempty" example:"100Mbit"`
	// Exclude lists what needs no backup, as KIND or KIND/NAME. The kinds are vm, volume, image, claim, service, rbd,
	// files, bucket, registry, ceph and state. NAME may be a UUID or contain *, and claim/NAMESPACE excludes all claims
	// of a namespace.
	Exclude []string `json:"exclude,omitempty" example:"[vm/test-*, claim/ci, bucket]"`
	// ReadOnly lets the site list and restore the backups, but never change them. A restore drill sets it.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// BackupRetention is the number of periods whose last backup is kept. The newest backup is always kept.
type BackupRetention struct {
	// Hourly is the number of past hours. All backups of the last hour are kept.
	Hourly int `json:"hourly,omitempty" default:"36" example:"48"`
	// Daily is the number of days.
	Daily int `json:"daily,omitempty" example:"7"`
	// Weekly is the number of weeks.
	Weekly int `json:"weekly,omitempty" example:"4"`
	// Monthly is the number of months.
	Monthly int `json:"monthly,omitempty" example:"6"`
}

// DataBackup returns the section backup.data, or nil.
func (s *SiteConfig) DataBackup() *DataBackup {
	if s.Backup == nil {
		return nil
	}
	return s.Backup.Data
}

// Target returns the destination, or nil if d is nil.
func (d *DataBackup) Target() *BackupTarget {
	if d == nil {
		return nil
	}
	return &BackupTarget{Directory: d.Directory, S3: d.S3, SMB: d.SMB}
}

// Retention returns Keep with its defaults. Setting only hourly must not expire all older backups.
func (d *DataBackup) Retention() BackupRetention {
	keep := *cmp.Or(d.Keep, &BackupRetention{})
	if d.Keep == nil || keep.Hourly != 0 && keep == (BackupRetention{Hourly: keep.Hourly}) {
		keep = BackupRetention{Hourly: keep.Hourly, Daily: 7, Weekly: 4, Monthly: 6}
	}
	keep.Hourly = cmp.Or(keep.Hourly, 36)
	return keep
}

// LastStart returns the latest scheduled start that is not after now, in the zone of now.
func (d *DataBackup) LastStart(now time.Time) time.Time {
	at, _ := time.Parse("15:04", cmp.Or(d.At, "02:00")) // it has been validated
	for day := now.Day(); ; day-- {
		start := time.Date(now.Year(), now.Month(), day, at.Hour(), at.Minute(), 0, 0, now.Location())
		if !start.After(now) {
			return start
		}
	}
}

// Excludes reports whether an entry of Exclude matches one of the names of an item, or its leading parts.
func (d *DataBackup) Excludes(names ...string) bool {
	return slices.ContainsFunc(d.Exclusions(), func(pattern string) bool { return matchesItem(pattern, names) })
}

func matchesItem(pattern string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		parts := strings.Split(name, "/")
		parts = parts[:min(len(parts), strings.Count(pattern, "/")+1)]
		matches, _ := path.Match(pattern, strings.Join(parts, "/")) // it has been validated
		return matches
	})
}

// Lock returns the period of Object Lock, or 0.
func (d *DataBackup) Lock() time.Duration { return time.Duration(d.LockDays) * DailyInterval }

// LockMargin returns the time by which locks outlast their period. The site extends them within that time.
func LockMargin(period time.Duration) time.Duration { return period / 4 }

// withSecretsOf returns a copy that has the bucket and the share of a target.
func (d *DataBackup) withSecretsOf(t *BackupTarget) *DataBackup {
	if d == nil {
		return nil
	}
	out := *d
	out.S3 = t.S3
	out.SMB = t.SMB
	return &out
}

// validate checks the section, given the target of the site's own backups.
func (d *DataBackup) validate(site *BackupTarget) error {
	if d == nil {
		return nil
	}
	if *d.Target() == (BackupTarget{}) {
		return fieldError("backup.data", "want exactly one of directory, s3 and smb; to end the backups of data, "+
			"remove all of backup.data")
	}
	err := d.Target().validate()
	if problems := d.Target().problems(); err == nil && len(problems) > 0 {
		err = errors.New(problems[0])
	}
	_, badTime := time.Parse("15:04", cmp.Or(d.At, "02:00"))
	_, badLimit := d.Limit.Bytes()
	switch keep := d.Retention(); {
	case err != nil || badLimit != nil:
		return fieldError("backup.data", "%v", cmp.Or(err, badLimit))
	case badTime != nil:
		return fieldError("backup.data.at", "want HH:MM, such as 02:00")
	case min(keep.Daily, keep.Weekly, keep.Monthly) < 0 || keep == BackupRetention{Hourly: keep.Hourly}:
		return fieldError("backup.data.keep", "want a positive number for daily, weekly or monthly")
	case keep.Hourly < 0 || keep.Hourly > 31*24:
		return fieldError("backup.data.keep.hourly", "want up to 744 hours")
	case d.LockDays != 0 && (d.LockDays < 7 || d.LockDays > 365):
		return fieldError("backup.data.lockDays", "want 7 to 365 days")
	case d.LockDays != 0 && d.S3 == nil:
		return fieldError("backup.data.lockDays", "only an S3 bucket has Object Lock; protect a share or a directory "+
			"with snapshots on its server")
	case d.S3 != nil && site.S3 != nil && d.S3.overlaps(site.S3):
		return fieldError("backup.data.s3", "want a bucket or prefix apart from that of backup.s3, whose lifecycle "+
			"rule would delete data that is in use")
	}
	for _, entry := range d.Exclusions() {
		if err := checkExclusion(entry); err != nil {
			return fieldError("backup.data.exclude", "%v", err)
		}
	}
	return d.validateIntervals()
}

func checkExclusion(entry string) error {
	kinds := []string{
		DataVM, DataVolume, DataImage, DataClaim, DataService, DataRBD, DataFiles, DataBucket, DataRegistry, DataCeph,
		DataState,
	}
	kind, _, _ := strings.Cut(entry, "/")
	if _, err := path.Match(entry, ""); err != nil || !slices.Contains(kinds, kind) || strings.HasSuffix(entry, "/") {
		return fmt.Errorf("want KIND or KIND/NAME, not %q; the kinds are %s", entry, strings.Join(kinds, ", "))
	}
	return nil
}

func (b *S3Bucket) overlaps(other *S3Bucket) bool {
	return strings.TrimSuffix(b.Endpoint, "/") == strings.TrimSuffix(other.Endpoint, "/") && b.Bucket == other.Bucket &&
		(strings.HasPrefix(b.Prefix, other.Prefix) || strings.HasPrefix(other.Prefix, b.Prefix))
}

// ValidateSource checks a target from which backups of data are to be restored.
func (t *BackupTarget) ValidateSource() error {
	return (&DataBackup{Directory: t.Directory, S3: t.S3, SMB: t.SMB}).validate(&BackupTarget{})
}

// WithoutPassword returns a copy that may be shown.
func (t *BackupTarget) WithoutPassword() *BackupTarget { return t.public() }
