// Package journal lets operators read the journals of hosts without logging in to them.
//
// The host selects the lines ([Agent]), and the controller relays them ([Manager]) through package remote.
//
// Promises: a read is limited in size and duration, and the reader is notified if it is truncated. The host stops as
// soon as the reader disconnects. Every read is recorded in the audit log or, without quorum, in the controller's
// journal.
//
// Reading journals requires the operator role, because programs log passwords, tokens and user activity. The
// recordings of root shells are in a separate journal, which only admins may read.
//
// Many programs log to standard output, which the journal records with priority info. For such lines the log level in
// the text takes precedence (see [priorityOf]). Errors of OpenStack, Kubernetes and others can therefore be found by
// priority, even in older journals.
//
// Rejected: systemd-journal-gatewayd (a listener, and without roles); a Go reader of journal files (none keeps up with
// the format); oslo.log's journal handler (only for OpenStack, and only for future entries).
package journal
