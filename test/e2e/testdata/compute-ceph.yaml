# A hypervisor that can run OSDs, with a login for root.
include: ["roost:openstack-compute.yaml", "roost:parts/ceph.yaml", root-login.yaml]
name: compute-ceph
version: 1.0.0
