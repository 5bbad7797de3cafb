// Package lease stores DHCP leases of IPv4 and IPv6 addresses.
//
// A DHCP server that loses leases assigns addresses twice. [Store] promises that once the callback of [Store.Bind] has
// reported success, the binding survives kill -9 and power loss, and no other machine gets the address before the
// lease ends. It sustains thousands of bindings per second on an ordinary disk: bindings are appended to a log, and
// one fsync covers all lines that arrived during the previous one (group commit). The latency is one to two fsyncs,
// with no timer.
//
// Within a range, machines are identified by hardware address, not by client identifier. The firmware, boot loader,
// initrd and operating system of one machine send four different identifiers, and boards with the same UUID send the
// same one. A machine therefore keeps its address through all boot stages, as with Kea's match-client-id set to false.
//
// The log is text, with a checksum and one record per line, so that an operator can read it on a broken site. It is
// compacted into a new file when it has grown to several times its live content. File names are numbered, and the old
// file is removed only after the new one is durable, so replaying all files in order gives the correct state. Lines
// with a wrong checksum are skipped: a torn tail was never acknowledged, and one flipped bit must not invalidate other
// leases.
//
// Boot servers that fail over to each other share their leases through [Records], a common database that replaces the
// log. The same promise holds, because each server loads the leases when it becomes active.
//
// Rejected: an embedded database (a commit writes several pages for forty bytes); rewriting a snapshot on every change
// (quadratic in a boot storm); replying before the fsync (the reason why other servers assign duplicates after a
// restart).
package lease
