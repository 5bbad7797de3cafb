// Package tlsproxy has the two programs that give OpenStack's services TLS, while those listen only on Unix sockets or
// the loopback interface. [Front] serves the APIs to users. [Relay] connects hypervisors to the control plane, and
// accepts only the site's present hosts.
//
// Rejected: TLS in each uwsgi (a second process each), nginx or haproxy (another package to maintain, while the Go
// program is in the image anyway and takes 15 MB).
package tlsproxy
