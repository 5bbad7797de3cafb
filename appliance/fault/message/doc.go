// Package message tells people outside the site what is wrong on it, and that the site is alive.
//
// The event log is the queue. Each receiver has a record of how far it was told: a place in the log, the standing
// alarms that it knows, and the message that is on its way. [delivery.next] decides from that record, the log, the
// alarms and the clock what the receiver gets next; it is a pure function. [Manager.Run] writes the message into the
// record, sends it until it arrives, and writes that it did.
//
// Promises: each alarm that lasts reaches each receiver at least once, whatever restarts in between, and however long
// the receiver was away: the log keeps its events for it, and when that is full, the receiver learns how many alarms
// it missed. The same id means the same message. Consequences of another alarm, and what is over before anybody had
// to act, send nothing. A receiver that is slow or wrong delays no other one. An address that a mail relay refuses
// keeps no letter from the others of its receiver: an alarm names it, and what it missed is not sent to it later,
// unless the relay only put it off; then it is tried for an hour, as long as this controller is active.
// A message that a receiver rejects blocks no later one: it is sent without the texts of its alarms, and if that is
// rejected too, it is dropped as soon as the receiver accepts the next. A controller without quorum reports that, and
// nothing else ([Outage]).
// What a receiver's URL and secret hold is in no answer, log, or error.
//
// Receivers are records of their own. In the site's configuration, whose revisions are kept, the secret of a receiver
// would outlive it.
//
// Rejected: a queue of messages for each receiver, which grows while one is away, and then tells of what is long over;
// labels and routing trees, which Alertmanager has.
package message
