// Package notify sends alarm notifications and heartbeats to receivers outside the site.
//
// The event log is the queue. Each receiver has a delivery record with a cursor into the log, the active alarms that
// it has been sent, and the notification in flight. [delivery.next] is a pure function of that record, the log, the
// alarms and the time; it decides what to send next. [Manager.Run] stores the notification in the record, retries
// until it is delivered, and then records the delivery.
//
// Promises:
//   - Every alarm that outlasts its delay reaches every receiver at least once, across restarts and receiver outages
//     of any length. The log retains the events for it; if the log overflows, the receiver gets the number of missed
//     alarms.
//   - Notifications with the same ID have the same content.
//   - Suppressed alarms, and alarms that clear within the receiver's delay, are not sent.
//   - A slow or broken receiver does not delay others.
//   - If a mail relay rejects one address, the receiver's other addresses still get the email, and an alarm names the
//     address. The email is not sent to it again, unless the rejection was temporary; then this controller retries for
//     an hour, as long as it is active.
//   - A rejected notification does not block later ones. It is sent again without the alarm texts; if that is also
//     rejected, it is dropped as soon as the receiver accepts the next one.
//   - A controller without quorum reports only the loss of quorum ([Outage]).
//   - A receiver's URL and secret never appear in a response, log or error.
//
// Receivers are separate records. In the site configuration, whose revisions are retained, a secret would outlive its
// receiver.
//
// Rejected: a queue for each receiver, which grows during an outage and then delivers stale notifications; labels and
// routing trees, which Alertmanager provides.
package notify
