// Package vm creates and changes the virtual machines of a site's default project, through the APIs of OpenStack.
//
// Nova has the only definition of a VM, so Horizon and the openstack command see and change the same ones. The store
// has only operations. The [Manager] checks a request, records its operation, and returns. The active controller then
// runs the operation's steps, and clients poll the record.
//
// Each server, port, volume and image that an operation creates or removes carries a mark with its ID. At the end of an
// operation, also a failed, canceled or interrupted one, the marked resources that belong to no complete VM are
// removed. Only then does the record end.
//
// An import is a creation with one more step, in which a client writes the chunks of its disks in any order, and as
// often as they change. With Ceph, a raw disk goes straight into its volume, so the VM starts right after the last
// chunk. Other formats, and all disks without Ceph, are staged on the state partition first.
//
// A restore is an operation of package backup/data, for which this package runs steps and holds a lock. It creates a VM
// from what the APIs had on record for it, and from libvirt's XML for what they omit. Nova's own copy of the image
// properties is the source of the hardware, because the image may have been deleted or changed.
//
// Promises: a creation either completes or leaves no VM, disk, port or floating IP; a complete VM is never removed by
// a cleanup, not even after the restore of an old store; user data is never stored or logged; a VM has one operation
// at a time, but a hung one keeps nobody from deleting it. Shared flavors, key pairs and security groups remain.
//
// Rejected: a request that lasts until the VM runs (the link to a remote site would have to last as long); resuming a
// creation after a failover (the user data would have to be in the store); a record of each VM (a second definition).
//
// Rejected for imports: an image in glance for each disk (it cannot change, so the source would be off for the entire
// copy; it must fit on the state partition; and Ceph keeps it as long as its clone); cinder's manage (a volume that
// exists from the start has a mark, and so a cleanup); qemu-nbd for the volume (a controller without a hypervisor has
// no QEMU driver for Ceph).
package vm
