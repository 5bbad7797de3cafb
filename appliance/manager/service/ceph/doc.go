// Package ceph decides which hosts run the monitors and managers of Ceph, and when its upgrades, rebuilds and repairs
// advance.
//
// Its functions are pure. A step makes at most one change to a placement and describes it; package service stores the
// result. Only one host may ever create the cluster (founder.go), and no removal of a monitor costs the quorum
// (monitors.go).
package ceph
