// Package local lets any program on a host raise and clear alarms, log what happened, and ask what is wrong.
//
// A program connects to the socket [api.NoticeSocket] and writes an [api.Notice]: lines of KEY=VALUE and an empty one,
// as sd_notify has them. A shell script uses roost alarm, a Go program client.Notify, and C needs no library:
//
//	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
//	struct sockaddr_un at = {AF_UNIX, "/run/roost/alarm"};
//	if (connect(fd, (struct sockaddr *)&at, sizeof at) == 0)
//		dprintf(fd, "RAISE=backup-failed\nTEXT=status %d\n\n", status);
//	close(fd);
//
// The kernel says who the caller is. Root and services may write, other users may not. Each program has a set of alarms
// of its own: that of a service has the name of its unit, that of any other program the name of its user. Root can name
// another one.
//
// Promises: what was answered with OK is in a journal in memory that outlives the daemon, and a few seconds later at
// most, mostly at once, on the disk. An alarm that changes often is sent as it is in the end. No message is dropped for
// another one: beyond [burstOfLog] of a program at once, and then one each minute, they are counted, and the last one
// is kept. Nobody waits for the disk or the site, and a program that does not read its answers gets none.
//
// systemd holds the socket (recipes/parts/roostd.yaml), so that notices wait there while the daemon restarts. Whoever
// has ended before they are read is known by its user only, not by its unit; what it raised ends when a unit of this
// user clears an alarm of the same name. A daemon that gets no socket from systemd makes one.
//
// Rejected: datagrams, which get no answer; HTTP and JSON, which a shell script and a C program cannot write without
// help; a file on the disk that each notice is appended to, for a disk that is busy holds up whoever writes, and one of
// flash wears out.
package local
