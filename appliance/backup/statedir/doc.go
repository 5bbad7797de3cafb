// Package statedir saves and restores the directories in which the services of a recipe keep data on a host's own disk:
// those of state, and the data of a service group that has no volume.
//
// The daemon's sandbox can neither write them nor set owners, so [Host] runs [Serve] in a transient unit.
//
// Promises: a backup has the files as they were at one instant, with owners, modes, times, hard links and extended
// attributes; services are frozen for less than 10 seconds, also if this program is killed; a restore changes the
// directory in one step, while its services are stopped, and keeps the former files for a week; a directory has an ID,
// so the empty one of a reinstalled host is another item, and does not expire the backups of the lost one.
//
// Rejected: freezing the file system, which also holds the site's store; reading the files while they change, which a
// database does not survive; a copy of the entire directory, for which the disk may have no room.
package statedir
