// Package cephtest simulates a host with disks, systemd and Ceph's programs ([World]), and runs an agent on it
// ([Site]). The simulated daemon can die before any action.
package cephtest
