// Package local lets programs on a host raise and clear alarms, log events and list the host's conditions.
//
// A program connects to the socket [api.NoticeSocket] and writes an [api.Notice]: KEY=VALUE lines as in sd_notify,
// followed by an empty line. Shell scripts use roost alarm, Go programs use client.Notify, and C needs no library:
//
//	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
//	struct sockaddr_un at = {AF_UNIX, "/run/roost/alarm"};
//	if (connect(fd, (struct sockaddr *)&at, sizeof at) == 0)
//		dprintf(fd, "RAISE=backup-failed\nTEXT=status %d\n\n", status);
//	close(fd);
//
// Callers are identified by their socket credentials. Root and services are authorized; other users are not. Each
// program has its own set of alarms, named after its unit, or after its user if it is not a service. Root can choose
// any name.
//
// Promises: a notice that is answered with OK is in a journal on tmpfs, which survives a restart of the daemon, and
// reaches the disk at once or within a few seconds. A rapidly changing alarm is sent in its final state. A log message
// never displaces a queued one: after a burst of [programLogBurst] messages a program is limited to one per minute,
// and the
// excess is counted with only the latest kept. Callers never wait for the disk or the site, and a caller that does not
// read its responses stops getting them.
//
// The socket is activated by systemd (recipes/parts/roostd.yaml), so notices queue there while the daemon restarts. A
// process that exits before its notices are read is identified only by its user; its alarms clear when a unit of that
// user clears an alarm of the same name. Without socket activation the daemon creates the socket itself.
//
// Rejected: datagrams, which get no response; HTTP and JSON, which shell scripts and C programs cannot write without
// help; appending each notice to a file on disk, because a busy disk would block the caller and flash wears out.
package local
