// Package site tests entire sites in one process: a real control plane, real agents and the verbs of roost, on
// simulated machines. The tests need no privileges, images or VMs.
package site
