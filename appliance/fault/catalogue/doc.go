// Package catalogue holds every kind of alarm that a site can raise: what it means, what to do, when it counts, and
// what it keeps from updates. The texts are in catalogue.yaml; the console, the manual and roost alarm explain are made
// of them.
//
// A kind is never renamed, because stored alarms and the receivers of messages refer to it by its id.
//
// Causes point one way: a kind names what it can follow from, and its consequences are derived. A list of consequences
// beside the list of causes would contradict it sooner or later.
package catalogue
