// Package catalogue holds every kind of alarm that a site can raise: what it means, what to do, when it counts, and
// what it keeps from updates. The texts are in kinds, one file for each area; the console, the manual and roost alarm
// explain are generated from them. The fields are those of [Kind]; quiet is 1m where it is left out.
//
// Texts are read at night, by somebody who did not build this. Write short sentences, and commands that exist. The
// first step must make sense alone: messages show only that one.
//
// Block as few updates as possible, because a release may be the fix. Use holds: all only where another restart could
// take the last copy of something, and holds: host where the host could not install a release, or not start again.
//
// A kind is never renamed, because stored alarms and the receivers of messages refer to it by its id.
//
// Causes point one way: a kind names what it can follow from, and its consequences are derived. A list of consequences
// beside the list of causes would contradict it sooner or later.
package catalogue
