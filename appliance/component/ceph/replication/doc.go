// Package replication decides how many replicas the pools have, where they are, and whether the data fits without some
// OSDs. Its functions are pure; their inputs are a plan and the cluster's status.
//
// The target never exceeds the configured number of replicas, and never takes a configured replica away (growth.go).
// Pools can be bound to a device class (tier.go). One of two servers can continue alone (mirror.go).
package replication
