// Package fault keeps the list of what is wrong on a site: since when, what follows from it, and the command that
// helps.
//
// An alarm is something that is wrong now and that a person can do something about. Nobody sets or clears one: each
// source says all that is wrong in its field, and [store.Tx.Settle] compares that with what stands, in the transaction
// of the change that is the cause. What the site's records show is found here: [Facts.Conditions] is a function from
// records to conditions, and [Manager.Ensure] settles them after each change.
//
// What only a host can see is settled there with [Agent.Settle], and sent to [Manager.Hear] as it changes. A host
// speaks of itself and of the components that it runs. Programs on it raise alarms in words of their own (package
// local), and so do operators ([Manager.Raise]); these are the only ones that somebody clears.
//
// Time does the rest. A condition becomes an alarm when it has lasted, and the alarm ends when the condition has been
// gone for a while; both delays are in the catalogue. They are measured by a clock that does not jump. A restarted
// controller goes on from the times in the records.
//
// What the parts of the active controller know is among the [Facts], too: who is refused, whose certificate ends, what
// the boot server meets. Each controller also looks at its own copy of the store. When that cannot be written,
// [Manager.Keep] has in memory what is wrong, people see it in [Manager.Unstored], and the event log has it later.
//
// Promises: an alarm and the event that tells of it are committed together, so that none is lost or told twice. A
// source that is silent clears nothing. Alarms and events take a quarter of the store at most: where there is no room,
// the least important alarms are counted, and the oldest events dropped. While nothing changes and nothing is due,
// alarms cost nothing, however many stand.
//
// Suppression hides no news: an alarm follows only from a cause that the catalogue names, that is at least as severe,
// and that had neither recovered nor been shelved when it began. A custom alarm follows from nothing.
//
// Rejected: timers for each alarm, which a restart loses; a graph of dependencies between objects: which kind follows
// from which is in the catalogue, and a host or a disk in common decides the rest.
package fault
