// Package command implements the roost commands that operate a site or a fleet. Package onhost has those that are
// also available on hosts.
//
// A command parses its flags, calls the client and prints the result. The site makes all decisions. Each noun has a
// file, such as host.go, and each of its verbs has one, such as host_restart.go.
//
// A verb that waits calls Until of package follow. Work of several steps that this computer drives has a package below
// this one, such as installation, replacement, recovery and fleetplan; its verb only defines the flags and connects.
package command
