package api

import (
	"time"

	"roost/appliance/spec"
)

// BackupSetup is a request to send the site's own backups and those of data to one location.
type BackupSetup struct {
	// Location is one of directory, s3 and smb. The targets are site and data below it. An omitted password is kept, if
	// the site has one for that account and server.
	Location spec.BackupTarget `json:"location"`
	// Replace allows the site to abandon other targets. Their backups remain there.
	Replace bool `json:"replace,omitempty"`
	// LockDays sets backup.data.lockDays, and 0 removes it. Nobody can end a lock early. The default keeps the setting.
	LockDays *int `json:"lockDays,omitempty"`
}

// BackupTargets is the result of a [BackupSetup].
type BackupTargets struct {
	Site  string   `json:"site"`            // location of the site's own backups
	Data  string   `json:"data,omitempty"`  // location of the backups of data; absent if the release cannot make them
	Notes []string `json:"notes,omitempty"` // remarks on the location, such as what could not be checked

	LockDays int  `json:"lockDays,omitempty"` // days for which the backups of data resist a deletion; absent: none
	Lockable bool `json:"lockable,omitempty"` // the bucket has Object Lock, and the key may use it
}

// RecoveryKit is the one file that a restore needs besides the site's root key.
type RecoveryKit struct {
	Site string `json:"site"` // name of the site
	File string `json:"file"` // content of the file: a PEM block that only the root key opens
}

// RecoveryKitStatus describes the last recovery kit that an admin has fetched.
type RecoveryKitStatus struct {
	Created  time.Time `json:"created"`            // time of the request
	By       string    `json:"by"`                 // operator/NAME
	Outdated bool      `json:"outdated,omitempty"` // a target or its credentials have changed, or its signer has left
}
