// Package group runs service groups: units of a release that the site keeps active on N hosts, with M on standby.
//
// The [Manager] places instances with a pure function (place.go), commits the result, and then publishes each host's
// orders through package poll. The [Agent] starts an instance's volume, units and address, monitors them, and stops
// them in reverse order. All of these are systemd units, so they outlive a restart of the daemon.
//
// Promises:
//   - An exclusive instance never has two owners. An assignment names one boot of one host and an epoch. It ends only
//     when that boot confirms the stop, has ended, or is fenced, or when an operator forgets the host.
//   - A host never starts an epoch that it has stopped, and starts nothing before the site has sent orders to its boot.
//   - An instance stays on its host until there is a reason to leave, and never moves back by itself.
//   - The site configuration cannot make a host run a command: units and checks are part of the signed release.
//
// Rejected: scores and constraints between groups, as in Pacemaker (a placement must be explainable in one sentence);
// a local reaction to a lost link (a switch failure would stop every instance, with no place to go).
package group
