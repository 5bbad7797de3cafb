// Package fault manages the alarms of a site: each has a start time, an impact and a command that helps to fix it.
//
// An alarm is a current problem that an operator can act on. Alarms are level-triggered: each source reports its
// complete set of conditions, and [store.Tx.Reconcile] reconciles that set with the stored alarms in the same
// transaction as the change that caused it. This package derives conditions from the site's records: [Facts.Conditions]
// is a pure function from records to conditions, and [Manager.Ensure] reconciles them after each change.
//
// Conditions that only a host can detect go to [Agent.Reconcile], which sends changes to [Manager.Ingest]. A host may
// report only on itself and on the components that it runs. Programs on a host (package local) and operators
// ([Manager.Raise]) can raise custom alarms, which are the only ones that are cleared explicitly.
//
// The remaining transitions are time-based. A condition becomes an active alarm after a raise delay, and the alarm
// clears after the condition has been absent for a clear delay. The catalogue defines both delays, and they are
// measured on the monotonic clock. A restarted controller resumes from the stored times.
//
// [Facts] also includes the in-memory state of the active controller: denied requests, certificate expiry and the
// status of the boot server. In addition, each controller checks its own store member. While the store is not
// writable, [Manager.Buffer] holds those conditions in memory, [Manager.Unstored] shows them to operators, and they
// are written to the event log later.
//
// Promises: an alarm and its event are committed together, so no event is lost or duplicated. A source that stops
// reporting clears nothing, until another host has taken over its checks of a cluster. Alarms and events use at most a
// quarter of the store; beyond that, the least important alarms are only counted and the oldest events are dropped.
// While nothing changes and no transition is due, alarms cost no CPU time, however many are active.
//
// Suppression never hides new information: a cause must be listed in the catalogue, be at least as severe, and have
// neither recovered nor been shelved when the alarm was raised. Custom alarms are never suppressed.
//
// Rejected: a timer for each alarm, which a restart would lose; a dependency graph of objects, because the catalogue
// already relates kinds and a common host or disk determines the rest.
package fault
