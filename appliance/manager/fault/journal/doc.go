// Package journal lets operators read the journals of hosts without logging in to them.
//
// Hosts connect to their controller, never the reverse, so each host keeps a long poll open ([Agent]). When an
// operator requests a journal, the controller responds to that poll ([Manager]). The host streams the lines in a
// separate request, and the controller relays them without storing them.
//
// Promises: a read is limited in size and duration, and the reader is notified if it is truncated. The host stops as
// soon as the reader disconnects. Every read is recorded in the audit log or, without quorum, in the controller's
// journal.
//
// Reading journals requires the operator role, because programs log passwords, tokens and user activity.
//
// Many programs log to standard output, which the journal records with priority info. For such lines the log level in
// the text takes precedence (see [priorityOf]). Errors of OpenStack, Kubernetes and others can therefore be found by
// priority, even in older journals.
//
// Rejected: requests in the heartbeat response (a reader would wait up to 5 seconds each time); a listener on every
// host (another endpoint to secure); systemd-journal-gatewayd (a listener, and without roles); a Go reader of journal
// files (none keeps up with the format); oslo.log's journal handler (only for OpenStack, and only for future entries).
package journal
