// Package coordinator does the work that one host with a manager does for the entire Ceph cluster.
//
// It creates the pools and gives them their rules and replicas (replicate.go), removes the OSDs of forgotten hosts
// (departures.go), and blocklists fenced ones (blocklist.go). It lets one of two servers continue alone (survivor.go),
// and keeps a broken OSD in while its data would overfill the others (noout.go). It makes the daemons refuse
// unencrypted connections once no client needs them (encryption.go).
//
// What it must be able to undo is recorded in the monitors' key-value store before the change, so any host can take
// over at any time. A host whose placement is older than its successor's changes no pools and options (ledger.go).
package coordinator
