// Package shell is the host side of the root shell for emergencies.
//
// The daemon's [Agent] connects a request to a socket unit, which only the recipe part shell.yaml defines. For each
// connection, systemd starts roostd shell outside the daemon's sandbox, and that calls [Run].
//
// Promises: the alarm is raised before a shell opens, and remains until the host boots. Each line of input is recorded
// before the shell receives it, and a shell ends if the recorder fails. A shell ends with its connection or its time
// limit, together with the processes that it has started. Root can erase the recording and the alarm on its host, but
// not the entries in the site's audit log, unless that host is a controller.
//
// Rejected: sudo for the user admin (SSH keys have no role, and no audit log); the system's journal for the recording
// (operators read it, and it is in support bundles and on the log server, but a shell shows keys); the store (witnesses
// have a copy).
package shell
