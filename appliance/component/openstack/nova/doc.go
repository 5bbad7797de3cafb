// Package nova is the client with which the control plane and the hypervisors read and move VMs ([Client]). It reports
// the partial records of a cell that is down as [openstack.ErrCellDown], and never retries a request. [Room] predicts
// whether VMs fit on the other hypervisors.
package nova
