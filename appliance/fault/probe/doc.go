// Package probe finds what is wrong with the host that it runs on: processors, memory, disks, file systems, links,
// clock, services.
//
// [Probes] has a number of looks, each with its own interval. A look reads files of /proc and /sys, or asks the
// kernel or systemd, and says everything that is wrong in its field. What counts as wrong, and from which value on,
// is in the catalogue; how long it must last before it is an alarm is the site's business. What a look makes of what
// it read is a function of that alone, so that its tests are tables and made-up trees of /proc and /sys.
//
// Promises: a look that a broken disk holds up stops no other, and is not begun a second time meanwhile; until it
// returns, what it said before stands. Rates, such as three errors within ten minutes, go on over a restart of the
// daemon. A number in a text changes only when the value has changed by more than a little, because each change is
// sent to the site.
//
// The health of disks comes from smartctl, which has a database of drives and reaches disks through USB bridges and
// RAID controllers.
//
// Rejected: smartd (it sends notifications, and an alarm needs the current state); running ip or systemctl (a process
// each time, and texts for people); node_exporter's collectors (they read everything, while ten files tell what is
// wrong); the disks' own counters of failed commands in /sys, which also grow when a disk refuses a command that it
// does not know.
package probe
