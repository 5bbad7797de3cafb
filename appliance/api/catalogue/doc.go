// Package catalogue defines every kind of alarm: its meaning, its remedy, its thresholds and delays, and its effect on
// updates. The definitions are in the directory kinds, one file for each area, with the fields of [Kind]; quiet
// defaults to 1m. The console, the reference manual and roost alarm explain are generated from them.
//
// Write for an on-call operator who did not build the site: use short sentences and commands that exist. The first
// step of a remedy must make sense alone, because notifications show only that step.
//
// Block as few updates as possible, because a release may be the fix. Use holds: all only if another restart could
// remove the last replica of something, and holds: host only if the host could not install a release or boot again.
// Use holds: updates if the release may be the cause.
//
// Never rename a kind: stored alarms and receivers refer to its ID.
//
// A kind lists only its causes, and its consequences are derived. Two hand-written lists would eventually contradict
// each other.
package catalogue
