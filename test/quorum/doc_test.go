// Package quorum tests the site's store as three controllers have it: whether it loses a write or has two active
// controllers when everything fails that can.
//
// Each member of the store is a process of its own in a network of its own (member_test.go, site_test.go). What one
// sends to another goes over a wire that the test can cut or slow down, each direction alone (link_test.go). Clients
// read and write (client_test.go) while a nemesis makes trouble (nemesis_test.go). What they were told, and what the
// controllers believed, is judged at the end (judges_test.go), and the judges are tested with made-up faults
// (judged_test.go).
package quorum
