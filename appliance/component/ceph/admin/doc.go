// Package admin is the access of the active controller to Ceph as client.admin, for the backups of data. It creates the
// user of backupd, saves and restores the users of applications, and finds what a backup omits.
//
// Its keys are derived from the site's secret, so it needs no file of Ceph on the host.
package admin
