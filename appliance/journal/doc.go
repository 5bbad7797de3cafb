// Package journal lets operators read the journals of hosts that they cannot log in to.
//
// Hosts call their controller, never the other way round. So each host always has a question open ([Agent]): does
// anybody want to read my journal? The controller answers it when an operator asks ([Manager]), the host sends the
// lines in a request of its own, and the controller passes them on as they come. Nothing of them is kept.
//
// Promises: what is read is bounded in size and time, and the reader is told where it was cut; the host ends its part
// as soon as the reader is gone; every reading is in the audit record, or without quorum in the controller's journal.
//
// Journals are for operators, not for readers: programs write passwords, tokens and what their users do into them.
//
// Many programs write to their standard output, and all of that has the journal's priority info. Their own text says
// better how grave a line is, and counts (see [gravity]). So errors of OpenStack, Kubernetes and the like are found
// by priority, in journals that were written before, too.
//
// Rejected: orders in the answer to a report (a reader would wait for the next one, up to 5 seconds each time); a
// listener on every host (another door to guard); systemd-journal-gatewayd (a listener, without roles); a reader of
// journal files in Go (none follows the format's changes); oslo.log's handler for the journal (for OpenStack alone, and
// only from the next release on).
package journal
