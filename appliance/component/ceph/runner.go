package ceph

// runner runs the units of Ceph's daemons on this host.
type runner struct {
	Root        string // root directory; / outside of tests
	Machine     Machine
	BeforeStart func() // called before a daemon starts
}
