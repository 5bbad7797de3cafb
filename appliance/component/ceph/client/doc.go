// Package client sends commands to Ceph, and has the types of their JSON replies.
//
// [Client] runs the program ceph. A command with a reply or an input is a method; any other is a [Command], so that a
// pure function can choose it. [Cache] has the last [Status], because each query costs a Python process. [Sockets]
// reaches the admin sockets of this host's daemons.
//
// Secrets are passed on standard input, never as arguments. The package knows none of Roost's rules for pools and
// replicas.
//
// Rejected: a Go binding of librados (cgo), and Ceph's wire protocol in Go (large, and the ceph program is in the image
// anyway).
package client
