// Package command implements the roost commands that operate a site or a fleet. Package onhost has those that are
// also available on hosts.
//
// A command parses its flags, calls the client and prints the result. The site makes all decisions. Each noun has a
// file, such as host.go, and each of its verbs has one, such as host_restart.go.
package command
