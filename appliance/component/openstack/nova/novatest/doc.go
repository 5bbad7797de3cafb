// Package novatest has a fake of nova and of Ceph's program rbd, for the tests of the control plane and the
// hypervisor.
package novatest
