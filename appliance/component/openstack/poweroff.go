package openstack

// PowerOffTopic is the topic of package call over which the site has a hypervisor power off the VM with a UUID. Nova's
// API cannot stop a VM without waiting for its guest.
const PowerOffTopic = "vm-power-offs" // frozen: part of a route
